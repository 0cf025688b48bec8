// Shifts the wall clock of a process by the seconds that the link $WRONG_CLOCKS/<process id> names.
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) {
        char path[4096], seconds[32] = {0};
        int saved_errno = errno;
        snprintf(path, sizeof path, "%s/%d", getenv("WRONG_CLOCKS"), getpid());
        if (readlink(path, seconds, sizeof seconds - 1) > 0) time->tv_sec += atol(seconds);
        errno = saved_errno;
    }
    return result;
}
