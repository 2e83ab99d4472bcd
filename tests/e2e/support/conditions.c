// Preloaded into an example loop, to construct conditions that depend on exact timing.
//
// A real sender cannot produce them reliably: on a busy machine it leaves gaps that hide a fault,
// or overflows the socket, which makes even a correct loop lose its peers.
//
//   TRAFFIC=lockstep   a junk datagram arrives soon after each wait for one begins
//   TRAFFIC=flood      a junk datagram arrives whenever the socket becomes empty
//   a file `pause`     the process stops just after the next read that finds the socket empty
//
// The log on stderr is always slow, like a terminal over SSH.

#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool is_traffic(const char *name) {
    const char *traffic = getenv("TRAFFIC");
    return traffic && strcmp(traffic, name) == 0;
}

// Sends junk from a socket to itself, unless a datagram is waiting there already.
static void refill(int fd) {
    struct pollfd readable = {.fd = fd, .events = POLLIN};
    if (poll(&readable, 1, 0) == 1) {
        return;
    }
    static const char junk[40];
    struct sockaddr_storage own;
    socklen_t own_len = sizeof own;
    getsockname(fd, (struct sockaddr *)&own, &own_len);
    sendto(fd, junk, sizeof junk, 0, (struct sockaddr *)&own, own_len);
    poll(&readable, 1, 1000);
}

ssize_t recvfrom(int fd, void *buffer, size_t size, int flags, struct sockaddr *from,
                 socklen_t *from_len) {
    bool is_wait = flags & MSG_PEEK;
    if (is_wait && is_traffic("lockstep")) {
        usleep(10000);
        refill(fd);
    }

    ssize_t len = syscall(SYS_recvfrom, fd, buffer, size, flags, from, from_len);
    int error = errno;

    if (is_traffic("flood")) {
        // At most 6,400 reads a second, which leaves the processor to other tests.
        static unsigned reads;
        if (++reads % 32 == 0) {
            usleep(5000);
        }
        refill(fd);
    }
    if (!is_wait && len < 0 && error == EAGAIN && unlink("pause") == 0) {
        raise(SIGSTOP);
    }
    errno = error;
    return len;
}

// Rust writes one line of its log in about ten pieces.
ssize_t write(int fd, const void *buffer, size_t size) {
    if (fd == STDERR_FILENO) {
        usleep(2000);
    }
    return syscall(SYS_write, fd, buffer, size);
}
