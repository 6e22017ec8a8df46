/* Load for a TCPStore on loopback, from one thread, and the simplest server to compare with.
 *
 * store_load ask PORT CONNECTIONS REQUEST_BYTES REPLY_BYTES
 *     Reads a request from stdin, connects, gets one reply on each connection, and prints the seconds that this took.
 *     For each further byte on stdin, the connections repeat the request for that many milliseconds, each one at a
 *     time, and the replies a second are printed.
 * store_load bare REPLY_BYTES
 *     Prints a port, and answers each read with that many bytes without looking at it. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { kEvents = 64, kBufferBytes = 65536, kPatienceMs = 2000, kConnectingAtOnce = 256 };

static const char kGreeting[] = {0, '\xCE', '\xF7', '\x85', '\x3C'};

struct Load {
    int epoll;
    char request[kBufferBytes];
    size_t request_bytes;
    size_t reply_bytes;
};

static void require(int holds, const char* complaint) {
    if (!holds) {
        fprintf(stderr, "store_load: %s\n", complaint);
        _exit(1);
    }
}

static double seconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static struct sockaddr_in loopback(size_t port) {
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

static int watched(int epoll, int fd) {
    const int on = 1;
    const struct linger no_time_wait = {1, 0};
    struct epoll_event event = {.events = EPOLLIN, .data = {.fd = fd}};
    require(fd >= 0 && epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) == 0, "no descriptor is left");
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &no_time_wait, sizeof no_time_wait);
    return fd;
}

static void serve_bare(size_t reply_bytes) {
    static char bytes[kBufferBytes];
    const int epoll = epoll_create1(0);
    const int listener = watched(epoll, socket(AF_INET, SOCK_STREAM, 0));
    struct sockaddr_in address = loopback(0);
    socklen_t size = sizeof address;
    require(bind(listener, (struct sockaddr*)&address, size) == 0 && listen(listener, SOMAXCONN) == 0 &&
                getsockname(listener, (struct sockaddr*)&address, &size) == 0,
            "cannot listen");
    dprintf(STDOUT_FILENO, "%d\n", ntohs(address.sin_port));
    for (;;) {
        struct epoll_event events[kEvents];
        const int ready = epoll_wait(epoll, events, kEvents, -1);
        for (int i = 0; i < ready; ++i) {
            const int fd = events[i].data.fd;
            if (fd == listener) {
                recv(watched(epoll, accept(listener, NULL, NULL)), bytes, sizeof kGreeting, MSG_WAITALL);
            } else if (recv(fd, bytes, sizeof bytes, 0) <= 0 || send(fd, bytes, reply_bytes, MSG_NOSIGNAL) < 0) {
                close(fd);
            }
        }
    }
}

static void send_all(int fd, const char* bytes, size_t count) {
    require(send(fd, bytes, count, MSG_NOSIGNAL) == (ssize_t)count, "the server closed a connection");
}

static void await_reply(const struct Load* load, int fd) {
    static char bytes[kBufferBytes];
    require(recv(fd, bytes, load->reply_bytes, MSG_WAITALL) == (ssize_t)load->reply_bytes, "a reply is missing");
}

static int connected(const struct Load* load, size_t port) {
    const struct timeval patience = {kPatienceMs / 1000, 0};
    const struct sockaddr_in address = loopback(port);
    const int fd = watched(load->epoll, socket(AF_INET, SOCK_STREAM, 0));
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    require(connect(fd, (const struct sockaddr*)&address, sizeof address) == 0, "cannot connect");
    send_all(fd, kGreeting, sizeof kGreeting);
    send_all(fd, load->request, load->request_bytes);
    return fd;
}

static double replies_a_second(const struct Load* load, const int* fds, size_t count, double duration) {
    const double begun = seconds();
    for (size_t i = 0; i < count; ++i) {
        send_all(fds[i], load->request, load->request_bytes);
    }
    double replies = 0;
    while (count > 0) {
        struct epoll_event events[kEvents];
        const int ready = epoll_wait(load->epoll, events, kEvents, kPatienceMs);
        require(ready > 0, "a reply is missing");
        const int again = seconds() - begun < duration;
        for (int i = 0; i < ready; ++i) {
            await_reply(load, events[i].data.fd);
            if (again) {
                send_all(events[i].data.fd, load->request, load->request_bytes);
            } else {
                --count;
            }
        }
        replies += ready;
    }
    return replies / (seconds() - begun);
}

static void ask(size_t port, size_t count, size_t request_bytes, size_t reply_bytes) {
    struct Load load = {.epoll = epoll_create1(0), .reply_bytes = reply_bytes};
    load.request_bytes = fread(load.request, 1, request_bytes, stdin);
    int* fds = calloc(count, sizeof *fds);
    require(fds != NULL, "no memory");
    const double begun = seconds();
    for (size_t i = 0; i < count + kConnectingAtOnce; ++i) {
        if (i < count) {
            fds[i] = connected(&load, port);
        }
        if (i >= kConnectingAtOnce) {
            await_reply(&load, fds[i - kConnectingAtOnce]);
        }
    }
    dprintf(STDOUT_FILENO, "%f\n", seconds() - begun);
    for (int milliseconds = getchar(); milliseconds != EOF; milliseconds = getchar()) {
        dprintf(STDOUT_FILENO, "%f\n", replies_a_second(&load, fds, count, milliseconds / 1000.0));
    }
    free(fds);
}

static size_t number(const char* text) {
    const size_t value = strtoul(text, NULL, 10);
    require(value > 0 && value <= kBufferBytes, "numbers go from 1 to 65536");
    return value;
}

int main(int argc, char** argv) {
    if (argc == 3 && strcmp(argv[1], "bare") == 0) {
        serve_bare(number(argv[2]));
    }
    require(argc == 6 && strcmp(argv[1], "ask") == 0,
            "ask PORT CONNECTIONS REQUEST_BYTES REPLY_BYTES | bare REPLY_BYTES");
    ask(number(argv[2]), number(argv[3]), number(argv[4]), number(argv[5]));
}
