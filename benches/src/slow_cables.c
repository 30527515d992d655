/* Started at the bridge by distance.rs: what comes in at one of the named ports goes out at the others DELAY_MS later.
 * It ends with its standard input. */
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <time.h>

enum { PORTS = 16, FRAMES = 512 };

/* A ring; when it is full, frames are lost as at any switch. */
static struct { double due; int from; ssize_t length; char bytes[66000]; } frames[FRAMES];
static unsigned first, next;

static double now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

int main(int count, char **names) {
    int ports[PORTS], used = 0, on = 1, wire = socket(AF_PACKET, SOCK_RAW, htons(ETH_P_ALL));
    /* Frames between namespaces have no checksums yet, and may be longer than the cable allows: this header says so. */
    if (wire < 0 || setsockopt(wire, SOL_PACKET, PACKET_VNET_HDR, &on, sizeof on)) return perror("a packet socket"), 1;
    for (; used < PORTS && used + 1 < count; used++) ports[used] = if_nametoindex(names[used + 1]);
    for (;;) {
        for (; first != next && frames[first % FRAMES].due <= now_ms(); first++)
            for (int port = 0; port < used; port++) {
                struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_ifindex = ports[port]};
                if (ports[port] == frames[first % FRAMES].from) continue;
                sendto(wire, frames[first % FRAMES].bytes, frames[first % FRAMES].length, 0, (void *)&to, sizeof to);
            }
        double left = first == next ? 1e3 : frames[first % FRAMES].due - now_ms();
        struct timespec wait = {0, left <= 0 ? 0 : left >= 999 ? 999e6 : left * 1e6};
        struct pollfd ready[] = {{0, POLLIN, 0}, {wire, next - first < FRAMES ? POLLIN : 0, 0}};
        if (ppoll(ready, 2, &wait, NULL) < 0 || ready[0].revents) return 0;
        if (!ready[1].revents) continue;
        struct sockaddr_ll from;
        socklen_t size = sizeof from;
        ssize_t length = recvfrom(wire, frames[next % FRAMES].bytes, sizeof frames->bytes, 0, (void *)&from, &size);
        for (int port = 0; port < used && length > 0 && from.sll_pkttype != PACKET_OUTGOING; port++) {
            if (ports[port] != from.sll_ifindex) continue;
            frames[next % FRAMES].due = now_ms() + DELAY_MS;
            frames[next % FRAMES].from = from.sll_ifindex;
            frames[next++ % FRAMES].length = length;
        }
    }
}
