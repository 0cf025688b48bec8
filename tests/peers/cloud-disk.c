// Makes a fast disk behave like a cloud's block storage. Loaded into a process by LD_PRELOAD.
//
// Each sync uses one of 3,000 operations a second, and then waits for the number of microseconds in the first eight
// bytes of the file CLOUD_DISK. Unlike the tests' slow disk, it adds no system call but that wait.
// If that number is zero, syncs are unchanged.
// While the next eight bytes are not zero, syncs and the writes of marked records are traced to CLOUD_DISK_TRACE.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000LL
#define OPERATION (SECOND / 3000)
#define MARK "TIMELINE"

static volatile struct { long long sync_us, is_tracing; } *control;
static _Atomic long long device_free_at;
static int trace;
static int (*real_fdatasync)(int), (*real_fsync)(int);
static ssize_t (*real_pwrite)(int, const void *, size_t, off64_t);

__attribute__((constructor)) static void initialize(void) {
    int file = open(getenv("CLOUD_DISK"), O_RDONLY);
    control = mmap(NULL, sizeof *control, PROT_READ, MAP_SHARED, file, 0);
    trace = open(getenv("CLOUD_DISK_TRACE"), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (control == MAP_FAILED || trace < 0) abort();
    close(file);
    real_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
    real_fsync = dlsym(RTLD_NEXT, "fsync");
    real_pwrite = dlsym(RTLD_NEXT, "pwrite64");
}

static long long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

static int slow_sync(int (*real)(int), int file) {
    if (control->sync_us == 0) return real(file);
    long long called = now(), start, free_at = atomic_load(&device_free_at);
    do {
        start = free_at > called ? free_at : called;
    } while (!atomic_compare_exchange_weak(&device_free_at, &free_at, start + OPERATION));
    long long end = start + control->sync_us * 1000;
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &(struct timespec){end / SECOND, end % SECOND}, NULL);
    int result = real(file);
    if (result == 0 && control->is_tracing) dprintf(trace, "sync %d %lld %lld\n", file, called, now());
    return result;
}

int fdatasync(int file) { return slow_sync(real_fdatasync, file); }

int fsync(int file) { return slow_sync(real_fsync, file); }

// A marked record starts with MARK and a number of eight digits.
ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t offset) {
    ssize_t written = real_pwrite(file, bytes, count, offset);
    if (written <= 0 || !control->is_tracing) return written;
    const char *end = (const char *)bytes + written;
    for (const char *at = bytes; (at = memmem(at, end - at, MARK, 8)) && at + 16 <= end; at += 16) {
        char digits[9] = {0};
        memcpy(digits, at + 8, 8);
        if (strspn(digits, "0123456789") == 8) dprintf(trace, "write %d %lld %s\n", file, now(), digits);
    }
    return written;
}
