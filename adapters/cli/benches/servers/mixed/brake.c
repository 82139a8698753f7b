// Preloaded into a node: each fsync takes 20 ms more while the file BRAKE exists.
#include <sys/syscall.h>
#include <unistd.h>

static int sync_slowly(long call, int file) {
    if (access(BRAKE, F_OK) == 0) usleep(20000);
    return syscall(call, file);
}

int fsync(int file) { return sync_slowly(SYS_fsync, file); }
int fdatasync(int file) { return sync_slowly(SYS_fdatasync, file); }
