#define _GNU_SOURCE
#include "CHoldfastRun.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <linux/unix_diag.h>

/* These are newer than the headers that Holdfast is built with. */
enum { hf_SO_PASSPIDFD = 76, hf_SCM_PIDFD = 4, hf_PIDFD_INFO_CGROUPID = 4, hf_PIDFD_INFO_EXIT = 8 };
enum { hf_SO_PASSRIGHTS = 83 };
struct process_information {
    uint64_t mask, cgroup, rest[6];
};
#define hf_PIDFD_GET_INFO _IOWR(0xFF, 11, struct process_information)

/* Closes a descriptor after a call on it has failed, and returns that call's error. */
static int abandon(int fd) {
    int error = errno;
    close(fd);
    return -error;
}

static int start_connection(const struct sockaddr *address, socklen_t size) {
    int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) return -errno;
    return connect(fd, address, size) == 0 || errno == EINPROGRESS ? fd : abandon(fd);
}

int holdfast_run_connect_port(const uint8_t *host, size_t size, uint16_t port) {
    struct sockaddr_in four = {.sin_family = AF_INET, .sin_port = htons(port)};
    struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    if (size == 4) {
        memcpy(&four.sin_addr, host, 4);
        return start_connection((struct sockaddr *)&four, sizeof four);
    }
    memcpy(&six.sin6_addr, host, 16);
    return start_connection((struct sockaddr *)&six, sizeof six);
}

int holdfast_run_connect_path(const char *path) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address.sun_path) return -ENAMETOOLONG;
    strcpy(address.sun_path, path);
    return start_connection((struct sockaddr *)&address, sizeof address);
}

int holdfast_run_connection_state(int fd) {
    struct pollfd state = {.fd = fd, .events = POLLOUT};
    if (poll(&state, 1, 0) <= 0) return 0;
    int error = 0;
    socklen_t size = sizeof error;
    if (state.revents & POLLERR) getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size);
    /* A connection that is reset was accepted first. */
    return error == 0 || error == ECONNRESET || error == EPIPE ? 1 : -error;
}

/* Returns a socket that is bound to a path. */
static int bind_path(const char *path, int type) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address.sun_path) return -ENAMETOOLONG;
    strcpy(address.sun_path, path);
    int fd = socket(AF_UNIX, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) return -errno;
    return bind(fd, (struct sockaddr *)&address, sizeof address) < 0 ? abandon(fd) : fd;
}

int holdfast_run_notify_socket(const char *path) {
    int on = 1, fd = bind_path(path, SOCK_DGRAM);
    if (fd < 0) return fd;
    if (setsockopt(fd, SOL_SOCKET, SO_PASSCRED, &on, sizeof on) < 0) return abandon(fd);
    setsockopt(fd, SOL_SOCKET, hf_SO_PASSPIDFD, &on, sizeof on);
    return fd;
}

int holdfast_run_listen(const char *path) {
    int off = 0, fd = bind_path(path, SOCK_STREAM);
    if (fd < 0) return fd;
    /* Closing a descriptor that a peer has sent can block. Linux 6.16 can refuse them. */
    setsockopt(fd, SOL_SOCKET, hf_SO_PASSRIGHTS, &off, sizeof off);
    return listen(fd, 128) < 0 ? abandon(fd) : fd;
}

int holdfast_run_accept_user(int listener, uid_t user) {
    int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd < 0) return -errno;
    struct ucred peer;
    socklen_t size = sizeof peer;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && peer.uid == user) return fd;
    close(fd);
    return -EACCES;
}

ssize_t holdfast_run_receive(
    int fd, void *buffer, size_t capacity, struct holdfast_run_sender *sender) {
    union {
        struct cmsghdr header;
        char bytes[512];
    } control;
    struct iovec part = {buffer, capacity};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control,
        .msg_controllen = sizeof control};
    ssize_t size = recvmsg(fd, &message, MSG_CMSG_CLOEXEC);
    if (size < 0) return -errno;
    *sender = (struct holdfast_run_sender){.user = (uid_t)-1};
    for (struct cmsghdr *each = CMSG_FIRSTHDR(&message); each; each = CMSG_NXTHDR(&message, each)) {
        if (each->cmsg_type == SCM_CREDENTIALS) {
            struct ucred credentials;
            memcpy(&credentials, CMSG_DATA(each), sizeof credentials);
            sender->process = credentials.pid;
            sender->user = credentials.uid;
        } else if (each->cmsg_type == SCM_RIGHTS || each->cmsg_type == hf_SCM_PIDFD) {
            for (size_t at = 0; CMSG_LEN(at + sizeof(int)) <= each->cmsg_len; at += sizeof(int)) {
                int passed;
                memcpy(&passed, CMSG_DATA(each) + at, sizeof passed);
                struct process_information information = {
                    .mask = hf_PIDFD_INFO_CGROUPID | hf_PIDFD_INFO_EXIT};
                if (each->cmsg_type == hf_SCM_PIDFD
                    && ioctl(passed, hf_PIDFD_GET_INFO, &information) == 0
                    && (information.mask & hf_PIDFD_INFO_CGROUPID) != 0) {
                    sender->cgroup = information.cgroup;
                }
                close(passed);
            }
        }
    }
    return message.msg_flags & MSG_TRUNC ? -EMSGSIZE : size;
}

/* Sends a sock_diag request, and calls `visit` with the payload of each socket in the response. */
static int dump_sockets(
    const void *request, size_t size, void (*visit)(const void *, size_t, void *), void *context) {
    /* With pages above 4 KiB, the kernel sends up to 8 KiB at once; see netlink(7). */
    struct nlmsghdr buffer[8192 / sizeof(struct nlmsghdr)] = {{
        .nlmsg_len = NLMSG_LENGTH(size), .nlmsg_type = SOCK_DIAG_BY_FAMILY,
        .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP}};
    memcpy(NLMSG_DATA(buffer), request, size);
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (fd < 0) return -errno;
    if (send(fd, buffer, buffer->nlmsg_len, 0) < 0) return abandon(fd);
    for (;;) {
        ssize_t left = recv(fd, buffer, sizeof buffer, MSG_DONTWAIT);
        if (left < 0) return abandon(fd);
        for (struct nlmsghdr *each = buffer; NLMSG_OK(each, left); each = NLMSG_NEXT(each, left)) {
            if (each->nlmsg_type == NLMSG_DONE || each->nlmsg_type == NLMSG_ERROR) {
                close(fd);
                return *(int *)NLMSG_DATA(each);
            }
            visit(NLMSG_DATA(each), NLMSG_PAYLOAD(each, 0), context);
        }
    }
}

/* Returns the value of an attribute that follows a structure of `offset` bytes, or NULL. */
static const void *find_attribute(const void *payload, size_t size, size_t offset, int type) {
    int left = (int)size - (int)offset;
    struct rtattr *each = (struct rtattr *)((const char *)payload + offset);
    for (; RTA_OK(each, left); each = RTA_NEXT(each, left)) {
        if (each->rta_type == type) return RTA_DATA(each);
    }
    return NULL;
}

struct tcp_search {
    const uint8_t *host;
    size_t size;
    uint16_t port;
    struct holdfast_run_listener *listeners;
    int count, capacity;
};

/* Ranks a local address as the kernel does: a specific one first, and IPv4 before IPv6. */
static int precedence(
    const struct tcp_search *search, bool is_ipv6, const uint32_t address[4], bool is_ipv6_only) {
    if (search->size == 16) {
        if (!is_ipv6) return 0;
        return memcmp(address, search->host, 16) == 0 ? 2 : memcmp(address, &in6addr_any, 16) == 0;
    }
    uint32_t host;
    memcpy(&host, search->host, sizeof host);
    if (!is_ipv6) return address[0] == host ? 4 : address[0] == 0 ? 2 : 0;
    if (is_ipv6_only || address[0] != 0 || address[1] != 0) return 0;
    if (address[2] == htonl(0xFFFF) && address[3] == host) return 3;
    return (address[2] == 0 || address[2] == htonl(0xFFFF)) && address[3] == 0 ? 1 : 0;
}

static void visit_tcp(const void *payload, size_t size, void *context) {
    struct tcp_search *search = context;
    const struct inet_diag_msg *socket = payload;
    if (ntohs(socket->id.idiag_sport) != search->port || search->count == search->capacity) return;
    const uint8_t *ipv6_only = find_attribute(payload, size, sizeof *socket, INET_DIAG_SKV6ONLY);
    const void *cgroup = find_attribute(payload, size, sizeof *socket, INET_DIAG_CGROUP_ID);
    struct holdfast_run_listener found = {.inode = socket->idiag_inode, .user = socket->idiag_uid};
    if (cgroup != NULL) memcpy(&found.cgroup, cgroup, sizeof found.cgroup);
    /* Interface 1 is the loopback device. */
    if (socket->id.idiag_if <= 1) {
        found.precedence = precedence(
            search, socket->idiag_family == AF_INET6, socket->id.idiag_src, ipv6_only && *ipv6_only);
    }
    search->listeners[search->count++] = found;
}

static int read_tcp_table(const char *path, bool is_ipv6, struct tcp_search *search) {
    FILE *file = fopen(path, "re");
    if (file == NULL) return -errno;
    char line[256], text[33];
    while (search->count < search->capacity && fgets(line, sizeof line, file) != NULL) {
        unsigned port, state, user, address[4] = {0};
        unsigned long inode;
        const char *format = "%*u: %32[0-9A-F]:%X %*s %X %*s %*s %*s %u %*s %lu";
        if (sscanf(line, format, text, &port, &state, &user, &inode) != 5) continue;
        /* The kernel lists all listening sockets before the connections. */
        if (state != TCP_LISTEN) break;
        if (port != search->port) continue;
        sscanf(text, "%8X%8X%8X%8X", address, address + 1, address + 2, address + 3);
        search->listeners[search->count++] = (struct holdfast_run_listener){
            .inode = inode, .user = user, .precedence = precedence(search, is_ipv6, address, false)};
    }
    fclose(file);
    return 0;
}

int holdfast_run_tcp_listeners(
    const uint8_t *host, size_t size, uint16_t port, struct holdfast_run_listener *listeners,
    int capacity) {
    struct tcp_search search = {host, size, port, listeners, 0, capacity};
    struct inet_diag_req_v2 request = {
        .sdiag_family = AF_INET, .sdiag_protocol = IPPROTO_TCP, .idiag_states = 1 << TCP_LISTEN,
        .id = {.idiag_sport = htons(port)}};
    if (dump_sockets(&request, sizeof request, visit_tcp, &search) == 0) {
        request.sdiag_family = AF_INET6;
        dump_sockets(&request, sizeof request, visit_tcp, &search);
        return search.count;
    }
    search.count = 0;
    int result = read_tcp_table("/proc/net/tcp", false, &search);
    read_tcp_table("/proc/net/tcp6", true, &search);
    return result < 0 ? result : search.count;
}

struct unix_search {
    struct unix_diag_vfs file;
    uint64_t inode;
    bool is_bound;
};

static void visit_unix(const void *payload, size_t size, void *context) {
    struct unix_search *search = context;
    const struct unix_diag_msg *socket = payload;
    const void *file = find_attribute(payload, size, sizeof *socket, UNIX_DIAG_VFS);
    if (file != NULL && socket->udiag_type == SOCK_STREAM
        && memcmp(file, &search->file, sizeof search->file) == 0) {
        search->is_bound = true;
        if (socket->udiag_state == TCP_LISTEN) search->inode = socket->udiag_ino;
    }
}

uint64_t holdfast_run_unix_listener(dev_t device, ino_t inode, bool *is_bound) {
    /* The kernel reports its internal form of the device number. */
    struct unix_search search = {{(uint32_t)inode, major(device) << 20 | minor(device)}, 0, false};
    struct unix_diag_req request = {
        .sdiag_family = AF_UNIX,
        .udiag_states = 1 << TCP_LISTEN | 1 << TCP_CLOSE,
        .udiag_show = UDIAG_SHOW_VFS};
    dump_sockets(&request, sizeof request, visit_unix, &search);
    *is_bound = search.is_bound;
    return search.inode;
}

bool holdfast_run_has_acl(const char *path) {
    return getxattr(path, "system.posix_acl_access", NULL, 0) > 0;
}
