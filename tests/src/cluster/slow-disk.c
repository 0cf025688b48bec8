// A disk that the system keeps busy: each sync takes at least as many microseconds as stand in the file that SLOW_DISK
// names. Files in one folder can also hang altogether. Loaded into a process by LD_PRELOAD.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

// Whether the path lies in the folder that the symbolic link named by HUNG_FOLDER points to.
static int is_hung(const char *path) {
    char folder[PATH_MAX];
    const char *link = getenv("HUNG_FOLDER");
    ssize_t length = link ? readlink(link, folder, sizeof folder) : -1;
    return length > 0 && strncmp(path, folder, length) == 0;
}

// Blocks while the path hangs, and appends it to the file named by HUNG_CALLS first.
static void wait_for_path(const char *call, const char *path) {
    if (!is_hung(path)) return;
    FILE *calls = fopen(getenv("HUNG_CALLS"), "ae");
    if (calls) {
        fprintf(calls, "%s %s\n", call, path);
        fclose(calls);
    }
    while (is_hung(path)) usleep(20000);
}

static void wait_for_file(const char *call, int fd) {
    const char *link = getenv("HUNG_FOLDER");
    char name[32], path[PATH_MAX];
    if (!link || readlink(link, path, sizeof path) <= 0) return;
    snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(name, path, sizeof path - 1);
    if (length <= 0) return;
    path[length] = 0;
    wait_for_path(call, path);
}

int open64(const char *path, int flags, ...) {
    static int (*real)(const char *, int, ...);
    if (!real) real = (int (*)(const char *, int, ...))dlsym(RTLD_NEXT, "open64");
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    wait_for_path("open", path);
    return real(path, flags, mode);
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
    static ssize_t (*real)(int, const void *, size_t, off64_t);
    if (!real) real = (ssize_t(*)(int, const void *, size_t, off64_t))dlsym(RTLD_NEXT, "pwrite64");
    wait_for_file("write", fd);
    return real(fd, bytes, count, offset);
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
    static int (*real)(int);
    if (!real) real = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    wait_for_file("sync", fd);
    wait_for_disk();
    return real(fd);
}

int fsync(int fd) {
    static int (*real)(int);
    if (!real) real = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
    wait_for_file("sync", fd);
    wait_for_disk();
    return real(fd);
}
