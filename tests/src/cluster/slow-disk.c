// Makes a disk slow or faulty. Loaded into a process by LD_PRELOAD.
//
// Each sync takes at least as many microseconds as the file SLOW_DISK contains. While the symbolic link DISK_FAULT exists,
// its target describes a fault: "CALLS MILLISECONDS ERRNO FOLDER". CALLS has the initials of the affected calls, which
// are open, read, write and sync. Reads are affected only if FAULTY_READS is set.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

#define STEP_MS 20
#define REAL(name)                            \
    static typeof(&name) real;                \
    if (!real) real = dlsym(RTLD_NEXT, #name)

struct fault {
    int delay_ms, error;
    char path[PATH_MAX];
};

static int read_link(const char *link, char *target) {
    ssize_t length = link ? readlink(link, target, PATH_MAX - 1) : -1;
    if (length > 0) target[length] = 0;
    return length > 0;
}

// Returns whether a fault affects the call for the path, or for the descriptor if there is no path.
static int find_fault(const char *call, const char *path, int fd, struct fault *fault) {
    char text[PATH_MAX], calls[8], name[32];
    int folder;
    if (!read_link(getenv("DISK_FAULT"), text)) return 0;
    if (sscanf(text, "%7s %d %d %n", calls, &fault->delay_ms, &fault->error, &folder) != 3 || !strchr(calls, *call)) return 0;
    snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
    if (path) snprintf(fault->path, PATH_MAX, "%s", path);
    else if (!read_link(name, fault->path)) return 0;
    size_t length = strlen(text + folder);
    return strncmp(fault->path, text + folder, length) == 0 && (fault->path[length] == '/' || fault->path[length] == 0);
}

// Appends an affected call to the file HUNG_CALLS, and delays it. Returns the error with which it must fail, or 0.
static int apply_fault(const char *call, const char *path, int fd) {
    struct fault fault;
    for (int waited_ms = 0; find_fault(call, path, fd, &fault); waited_ms += STEP_MS) {
        FILE *calls = waited_ms == 0 ? fopen(getenv("HUNG_CALLS"), "ae") : NULL;
        if (calls) {
            fprintf(calls, "%s %s\n", call, fault.path);
            fclose(calls);
        }
        if (waited_ms >= fault.delay_ms) return errno = fault.error;
        usleep(STEP_MS * 1000);
    }
    return 0;
}

int open64(const char *path, int flags, ...) {
    REAL(open64);
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    return apply_fault("open", path, -1) ? -1 : real(path, flags, mode);
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
    REAL(pwrite64);
    return apply_fault("write", NULL, fd) ? -1 : real(fd, bytes, count, offset);
}

ssize_t write(int fd, const void *bytes, size_t count) {
    REAL(write);
    return apply_fault("write", NULL, fd) ? -1 : real(fd, bytes, count);
}

static void wait_for_disk(void) {
    const char *path = getenv("SLOW_DISK");
    FILE *file = path ? fopen(path, "re") : NULL;
    if (!file) return;
    long microseconds = 0;
    if (fscanf(file, "%ld", &microseconds) != 1) microseconds = 0;
    fclose(file);
    struct timespec left = {microseconds / 1000000, microseconds % 1000000 * 1000};
    while (nanosleep(&left, &left) != 0) {
    }
}

int fdatasync(int fd) {
    REAL(fdatasync);
    wait_for_disk();
    return apply_fault("sync", NULL, fd) ? -1 : real(fd);
}

int fsync(int fd) {
    REAL(fsync);
    wait_for_disk();
    return apply_fault("sync", NULL, fd) ? -1 : real(fd);
}

// Performs a trapped pread64 or preadv2 with preadv. During a fault, no read finds its data in the page cache.
static void on_read(int signal, siginfo_t *info, void *context) {
    mcontext_t *machine = &((ucontext_t *)context)->uc_mcontext;
#ifdef __x86_64__
    long long *result = &machine->gregs[REG_RAX];
    long fd = machine->gregs[REG_RDI], buffer = machine->gregs[REG_RSI], count = machine->gregs[REG_RDX], offset = machine->gregs[REG_R10];
#else
    unsigned long long *result = &machine->regs[0];
    long fd = machine->regs[0], buffer = machine->regs[1], count = machine->regs[2], offset = machine->regs[3];
#endif
    struct fault fault;
    int saved_errno = errno;
    ssize_t length = -1;
    if (info->si_syscall == SYS_pread64) {
        if (!apply_fault("read", NULL, fd)) length = preadv(fd, &(struct iovec){(void *)buffer, count}, 1, offset);
    } else if (find_fault("read", NULL, fd, &fault)) {
        errno = EAGAIN;
    } else {
        length = preadv(fd, (struct iovec *)buffer, count, offset);
    }
    *result = length < 0 ? -errno : length;
    errno = saved_errno;
}

// A broker reads without the C library, so its reads are trapped. The filter would outlive the handler in an alias,
// which executes the real program.
__attribute__((constructor)) static void trap_reads(void) {
    char program[PATH_MAX], beside[PATH_MAX];
    if (!getenv("FAULTY_READS") || !read_link("/proc/self/exe", program)) return;
    snprintf(beside, sizeof beside, "%.*s/trimaran", (int)(strrchr(program, '/') - program), program);
    struct stat own, real;
    if (stat(program, &own) || stat(beside, &real) || own.st_size != real.st_size) return;
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pread64, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_preadv2, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    sigaction(SIGSYS, &(struct sigaction){.sa_sigaction = on_read, .sa_flags = SA_SIGINFO}, NULL);
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)) abort();
}
