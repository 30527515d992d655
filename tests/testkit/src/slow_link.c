/* Relays frames between groups of bridge ports, DELAY_MS late. Each argument names the ports of one group, separated by
 * commas. The program ends with its standard input. */
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

enum { PORTS = 16, FRAMES = 2048, BUFFER_BYTES = 32 << 20 };

/* A port's hardware address is learned from the frames of its host. Until then the port gets every frame, as at a switch. */
static struct port { int index, group, has_address; unsigned char address[ETH_ALEN]; } ports[PORTS];
static int used;

/* A ring; when it is full, frames are lost as at any switch. */
static struct frame { double due; struct port *from; ssize_t length; char bytes[66000]; } frames[FRAMES];
static unsigned first, next;

static double now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static struct ethhdr *header(struct frame *frame) {
    return (struct ethhdr *)(frame->bytes + sizeof(struct virtio_net_hdr));
}

static int is_for(struct frame *frame, const struct port *port) {
    const unsigned char *to = header(frame)->h_dest;
    int is_multicast = to[0] & 1;
    return port->group != frame->from->group && (is_multicast || !port->has_address || !memcmp(to, port->address, ETH_ALEN));
}

static void deliver(int wire, struct frame *frame) {
    for (struct port *port = ports; port < ports + used; port++) {
        struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_ifindex = port->index};
        if (is_for(frame, port)) sendto(wire, frame->bytes, frame->length, 0, (void *)&to, sizeof to);
    }
}

static void receive(int wire) {
    struct frame *frame = &frames[next % FRAMES];
    struct sockaddr_ll from;
    socklen_t size = sizeof from;
    frame->length = recvfrom(wire, frame->bytes, sizeof frame->bytes, 0, (void *)&from, &size);
    if (frame->length <= 0 || from.sll_pkttype == PACKET_OUTGOING) return;
    frame->from = NULL;
    for (struct port *port = ports; port < ports + used; port++)
        if (port->index == from.sll_ifindex) frame->from = port;
    if (!frame->from) return;
    memcpy(frame->from->address, header(frame)->h_source, ETH_ALEN);
    frame->from->has_address = 1;
    frame->due = now_ms() + DELAY_MS;
    int crosses = 0;
    for (struct port *port = ports; port < ports + used; port++) crosses |= is_for(frame, port);
    next += crosses;
}

int main(int count, char **groups) {
    int on = 1, buffer = BUFFER_BYTES, wire = socket(AF_PACKET, SOCK_RAW, htons(ETH_P_ALL));
    /* Frames between namespaces have no checksums yet, and may be longer than the cable allows: this header says so. */
    if (wire < 0 || setsockopt(wire, SOL_PACKET, PACKET_VNET_HDR, &on, sizeof on)) return perror("a packet socket"), 1;
    setsockopt(wire, SOL_SOCKET, SO_RCVBUFFORCE, &buffer, sizeof buffer);
    for (int group = 1; group < count; group++)
        for (char *name = strtok(groups[group], ","); name && used < PORTS; name = strtok(NULL, ","))
            ports[used++] = (struct port){.index = if_nametoindex(name), .group = group};
    for (;;) {
        for (; first != next && frames[first % FRAMES].due <= now_ms(); first++) deliver(wire, &frames[first % FRAMES]);
        double left = first == next ? 1e3 : frames[first % FRAMES].due - now_ms();
        struct timespec wait = {0, left <= 0 ? 0 : left >= 999 ? 999e6 : left * 1e6};
        struct pollfd ready[] = {{0, POLLIN, 0}, {wire, next - first < FRAMES ? POLLIN : 0, 0}};
        if (ppoll(ready, 2, &wait, NULL) < 0 || ready[0].revents) return 0;
        if (ready[1].revents) receive(wire);
    }
}
