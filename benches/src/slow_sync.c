/* Preloaded into agents and servers by pressure.rs: every sync takes 50 ms more while the file FLAG exists. */
#include <sys/syscall.h>
#include <unistd.h>

static int slowly(long call, int file) {
    if (access(FLAG, F_OK) == 0) usleep(50000);
    return syscall(call, file);
}

int fsync(int file) { return slowly(SYS_fsync, file); }
int fdatasync(int file) { return slowly(SYS_fdatasync, file); }
