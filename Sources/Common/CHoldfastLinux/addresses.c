#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <arpa/inet.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <errno.h>
#include <string.h>
#include <unistd.h>

struct request {
    struct nlmsghdr header;
    /* Both dumps read only the family, which is the first byte of every route message. */
    struct ifaddrmsg body;
    char attributes[128];
};

typedef void visitor(struct nlmsghdr *message, void *context);

static int family(const struct holdfast_address *address) {
    return address->size == 4 ? AF_INET : AF_INET6;
}

/* Closes a socket, and returns the result of the call that preceded it. */
static int finish(int fd, ssize_t result) {
    int error = errno;
    close(fd);
    return result < 0 ? -error : 0;
}

static void add(struct request *request, unsigned short type, const void *value, size_t size) {
    struct rtattr *attribute = (struct rtattr *)((char *)request + request->header.nlmsg_len);
    *attribute = (struct rtattr){.rta_len = (unsigned short)RTA_LENGTH(size), .rta_type = type};
    memcpy(RTA_DATA(attribute), value, size);
    request->header.nlmsg_len += RTA_SPACE(size);
}

/* Sends a request to the kernel, and passes each message of the response to `visit`. */
static int exchange(struct request *request, visitor *visit, void *context) {
    int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
    if (fd < 0) return -errno;
    if (send(fd, request, request->header.nlmsg_len, 0) < 0) return finish(fd, -1);
    _Alignas(struct nlmsghdr) char buffer[32768];
    for (;;) {
        struct sockaddr_nl sender = {0};
        socklen_t length = sizeof sender;
        ssize_t size = recvfrom(fd, buffer, sizeof buffer, 0, (struct sockaddr *)&sender, &length);
        if (size < 0) return finish(fd, -1);
        if (sender.nl_pid != 0) continue;
        struct nlmsghdr *message = (struct nlmsghdr *)buffer;
        for (; NLMSG_OK(message, size); message = NLMSG_NEXT(message, size)) {
            bool has_changed = message->nlmsg_flags & NLM_F_DUMP_INTR;
            if (has_changed || message->nlmsg_type == NLMSG_DONE ||
                message->nlmsg_type == NLMSG_ERROR) {
                close(fd);
                return has_changed ? -EAGAIN : *(int *)NLMSG_DATA(message);
            }
            if (visit) visit(message, context);
        }
    }
}

static int dump(unsigned short type, int family, visitor *visit, void *context) {
    struct request request = {
        .header = {.nlmsg_len = NLMSG_LENGTH(sizeof request.body),
                   .nlmsg_type = type,
                   .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP},
        .body.ifa_family = (uint8_t)family};
    return exchange(&request, visit, context);
}

struct listing {
    struct holdfast_address *list;
    int capacity, count;
};

static void visit_address(struct nlmsghdr *message, void *context) {
    struct listing *listing = context;
    struct ifaddrmsg *body = NLMSG_DATA(message);
    if (body->ifa_family != AF_INET && body->ifa_family != AF_INET6) return;
    struct holdfast_address address = {.size = body->ifa_family == AF_INET ? 4 : 16,
                                       .prefix_length = body->ifa_prefixlen,
                                       .is_tentative = body->ifa_flags & IFA_F_TENTATIVE,
                                       .interface = body->ifa_index};
    bool has_local = false;
    int size = (int)IFA_PAYLOAD(message);
    for (struct rtattr *each = IFA_RTA(body); RTA_OK(each, size); each = RTA_NEXT(each, size)) {
        /* On a point-to-point link, IFA_ADDRESS is the peer. */
        has_local |= each->rta_type == IFA_LOCAL;
        if (each->rta_type == (has_local ? IFA_LOCAL : IFA_ADDRESS)) {
            memcpy(address.bytes, RTA_DATA(each), address.size);
        }
        if (each->rta_type == IFA_RT_PRIORITY) memcpy(&address.metric, RTA_DATA(each), 4);
    }
    if (listing->count < listing->capacity) listing->list[listing->count] = address;
    listing->count++;
}

int holdfast_list_addresses(struct holdfast_address *list, int capacity) {
    struct listing listing = {list, capacity, 0};
    int result = dump(RTM_GETADDR, AF_UNSPEC, visit_address, &listing);
    return result < 0 ? result : listing.count;
}

int holdfast_set_address(const struct holdfast_address *address, uint32_t seconds) {
    struct request request = {
        .header = {.nlmsg_len = NLMSG_LENGTH(sizeof request.body),
                   .nlmsg_type = seconds ? RTM_NEWADDR : RTM_DELADDR,
                   .nlmsg_flags =
                       NLM_F_REQUEST | NLM_F_ACK | (seconds ? NLM_F_CREATE | NLM_F_REPLACE : 0)},
        .body = {.ifa_family = (uint8_t)family(address),
                 .ifa_prefixlen = address->prefix_length,
                 .ifa_index = address->interface}};
    /* A preferred IPv6 address would become the source of the host's own connections. */
    struct ifa_cacheinfo lifetime = {.ifa_valid = seconds,
                                     .ifa_prefered = address->size == 4 ? seconds : 0};
    uint32_t flags = address->size == 4 ? 0 : IFA_F_NODAD | IFA_F_NOPREFIXROUTE;
    add(&request, IFA_LOCAL, address->bytes, address->size);
    add(&request, IFA_ADDRESS, address->bytes, address->size);
    add(&request, IFA_CACHEINFO, &lifetime, sizeof lifetime);
    add(&request, IFA_FLAGS, &flags, sizeof flags);
    add(&request, IFA_RT_PRIORITY, &address->metric, sizeof address->metric);
    return exchange(&request, NULL, NULL);
}

static bool has_gateway(struct rtattr *each, int size, const struct holdfast_address *address) {
    for (; RTA_OK(each, size); each = RTA_NEXT(each, size)) {
        if (each->rta_type == RTA_GATEWAY && RTA_PAYLOAD(each) == address->size &&
            memcmp(RTA_DATA(each), address->bytes, address->size) == 0) {
            return true;
        }
        struct rtnexthop *hop = RTA_DATA(each);
        int rest = each->rta_type == RTA_MULTIPATH ? (int)RTA_PAYLOAD(each) : 0;
        for (; rest > 0 && RTNH_OK(hop, rest); rest -= hop->rtnh_len, hop = RTNH_NEXT(hop)) {
            if (has_gateway(RTNH_DATA(hop), hop->rtnh_len - (int)sizeof *hop, address)) return true;
        }
    }
    return false;
}

struct search {
    const struct holdfast_address *address;
    bool is_found;
};

static void visit_route(struct nlmsghdr *message, void *context) {
    struct search *search = context;
    search->is_found |=
        has_gateway(RTM_RTA(NLMSG_DATA(message)), (int)RTM_PAYLOAD(message), search->address);
}

int holdfast_is_gateway(const struct holdfast_address *address) {
    struct search search = {address, false};
    int result = dump(RTM_GETROUTE, family(address), visit_route, &search);
    return result < 0 ? result : search.is_found;
}

static int query(uint32_t interface, unsigned long call, struct ifreq *answer) {
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) return -errno;
    *answer = (struct ifreq){.ifr_ifindex = (int)interface};
    return finish(fd, ioctl(fd, SIOCGIFNAME, answer) < 0 ? -1 : ioctl(fd, call, answer));
}

int holdfast_is_link_up(uint32_t interface) {
    struct ifreq answer;
    int result = query(interface, SIOCGIFFLAGS, &answer);
    return result < 0 ? result : (answer.ifr_flags & IFF_RUNNING) != 0;
}

int holdfast_open_neighbor_socket(uint8_t size) {
    int flags = SOCK_CLOEXEC | SOCK_NONBLOCK;
    int fd = size == 4 ? socket(AF_PACKET, SOCK_DGRAM | flags, htons(ETH_P_ARP))
                       : socket(AF_INET6, SOCK_RAW | flags, IPPROTO_ICMPV6);
    if (fd < 0) return -errno;
    if (size == 4) return fd;
    /* Neighbors ignore a packet with any other hop limit. */
    int hops = 255;
    setsockopt(fd, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &hops, sizeof hops);
    int on = 1;
    if (setsockopt(fd, IPPROTO_IPV6, IPV6_RECVHOPLIMIT, &on, sizeof on) < 0 ||
        setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on) < 0) {
        return finish(fd, -1);
    }
    struct icmp6_filter filter;
    ICMP6_FILTER_SETBLOCKALL(&filter);
    ICMP6_FILTER_SETPASS(ND_NEIGHBOR_ADVERT, &filter);
    setsockopt(fd, IPPROTO_ICMPV6, ICMP6_FILTER, &filter, sizeof filter);
    return fd;
}

static ssize_t send_arp(int fd, const struct holdfast_address *address, const char *hardware,
                        bool is_probe) {
    struct ether_arp packet = {
        .ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, 4, htons(ARPOP_REQUEST)}};
    memcpy(packet.arp_sha, hardware, ETH_ALEN);
    if (!is_probe) memcpy(packet.arp_spa, address->bytes, 4);
    memcpy(packet.arp_tpa, address->bytes, 4);
    struct sockaddr_ll everyone = {.sll_family = AF_PACKET,
                                   .sll_protocol = htons(ETH_P_ARP),
                                   .sll_ifindex = (int)address->interface,
                                   .sll_halen = ETH_ALEN};
    memset(everyone.sll_addr, 0xFF, ETH_ALEN);
    return sendto(fd, &packet, sizeof packet, 0, (struct sockaddr *)&everyone, sizeof everyone);
}

static ssize_t send_discovery(int fd, const struct holdfast_address *address, const char *hardware,
                              bool is_probe) {
    /* A solicitation has the same layout as an advertisement. */
    struct {
        struct nd_neighbor_advert header;
        struct nd_opt_hdr option;
        uint8_t hardware[ETH_ALEN];
    } packet = {.header.nd_na_hdr.icmp6_type = is_probe ? ND_NEIGHBOR_SOLICIT : ND_NEIGHBOR_ADVERT,
                .option = {is_probe ? ND_OPT_SOURCE_LINKADDR : ND_OPT_TARGET_LINKADDR, 1}};
    packet.header.nd_na_flags_reserved = is_probe ? 0 : ND_NA_FLAG_OVERRIDE;
    memcpy(&packet.header.nd_na_target, address->bytes, 16);
    memcpy(packet.hardware, hardware, ETH_ALEN);
    struct sockaddr_in6 group = {.sin6_family = AF_INET6,
                                 .sin6_addr.s6_addr = {0xFF, 0x02, [15] = 1},
                                 .sin6_scope_id = address->interface};
    if (is_probe) {
        /* The solicited-node group of RFC 4291 ends with three bytes of the address. */
        memcpy(group.sin6_addr.s6_addr + 11, "\x01\xFF", 2);
        memcpy(group.sin6_addr.s6_addr + 13, address->bytes + 13, 3);
    }
    return sendto(fd, &packet, sizeof packet, 0, (struct sockaddr *)&group, sizeof group);
}

int holdfast_send_to_neighbors(int fd, const struct holdfast_address *address, bool is_probe) {
    struct ifreq answer;
    int result = query(address->interface, SIOCGIFHWADDR, &answer);
    if (result < 0 || answer.ifr_hwaddr.sa_family != ARPHRD_ETHER) return result;
    const char *hardware = answer.ifr_hwaddr.sa_data;
    ssize_t sent = address->size == 4 ? send_arp(fd, address, hardware, is_probe)
                                      : send_discovery(fd, address, hardware, is_probe);
    return sent < 0 ? -errno : 0;
}

static int receive_arp(int fd, uint8_t *address) {
    struct ether_arp packet;
    struct sockaddr_ll sender = {0};
    socklen_t length = sizeof sender;
    ssize_t count = recvfrom(fd, &packet, sizeof packet, 0, (struct sockaddr *)&sender, &length);
    if (count < 0) return -errno;
    /* A frame of a VLAN that this host has not joined counts as one for another host. */
    if (count < (ssize_t)sizeof packet || sender.sll_pkttype >= PACKET_OTHERHOST ||
        packet.arp_op != htons(ARPOP_REPLY) || packet.arp_pro != htons(ETH_P_IP) ||
        packet.arp_hln != ETH_ALEN || packet.arp_pln != 4) {
        return 0;
    }
    memcpy(address, packet.arp_spa, 4);
    return sender.sll_ifindex;
}

/* Validates an advertisement as in RFC 4861, section 7.1.2. A router would have lowered its hop limit. */
static int receive_advertisement(int fd, uint8_t *address) {
    struct nd_neighbor_advert packet;
    _Alignas(struct cmsghdr) char control[128];
    struct msghdr message = {.msg_iov = &(struct iovec){&packet, sizeof packet}, .msg_iovlen = 1,
                             .msg_control = control, .msg_controllen = sizeof control};
    ssize_t count = recvmsg(fd, &message, 0);
    if (count < 0) return -errno;
    int hops = 0;
    struct in6_pktinfo arrival = {0};
    for (struct cmsghdr *each = CMSG_FIRSTHDR(&message); each; each = CMSG_NXTHDR(&message, each)) {
        if (each->cmsg_level != IPPROTO_IPV6) continue;
        if (each->cmsg_type == IPV6_HOPLIMIT) memcpy(&hops, CMSG_DATA(each), sizeof hops);
        if (each->cmsg_type == IPV6_PKTINFO) memcpy(&arrival, CMSG_DATA(each), sizeof arrival);
    }
    if (count < (ssize_t)sizeof packet || hops != 255 || packet.nd_na_type != ND_NEIGHBOR_ADVERT ||
        packet.nd_na_code != 0 || !(packet.nd_na_flags_reserved & ND_NA_FLAG_SOLICITED) ||
        IN6_IS_ADDR_MULTICAST(&arrival.ipi6_addr)) {
        return 0;
    }
    memcpy(address, &packet.nd_na_target, 16);
    return (int)arrival.ipi6_ifindex;
}

int holdfast_receive_from_neighbor(int fd, uint8_t size, uint8_t *address) {
    return size == 4 ? receive_arp(fd, address) : receive_advertisement(fd, address);
}
