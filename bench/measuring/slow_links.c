// The network between three regions: delays and drops the packets of the tun devices wan0 to wan2.
// Region N has the addresses 10.77.N.*. The argument is a file with a `struct control`, which the caller may change.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum { REGIONS = 3 };

// `cut_regions` has one bit for each region.
struct control { int64_t one_way_us, lost_per_million, cut_regions; };
struct packet { struct packet *next; int64_t due_us; int to, length; unsigned char data[]; };

static volatile struct control *control;
static struct pollfd devices[REGIONS];
static struct packet *first, *last;

static int64_t now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static int open_device(int region) {
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(request.ifr_name, IFNAMSIZ, "wan%d", region);
    int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (device < 0 || ioctl(device, TUNSETIFF, &request)) {
        perror("tun");
        exit(1);
    }
    return device;
}

static void receive(int from) {
    static unsigned char ip[1 << 16];
    for (int turn = 0, length; turn < 64 && (length = read(devices[from].fd, ip, sizeof ip)) > 0; turn++) {
        int version = ip[0] >> 4, to = ip[18];
        if (version != 4 || to >= REGIONS || control->cut_regions & (1 << from | 1 << to)) continue;
        if (random() % 1000000 < control->lost_per_million) continue;
        struct packet *packet = malloc(sizeof *packet + length);
        if (!packet) abort();
        *packet = (struct packet){NULL, now_us() + control->one_way_us, to, length};
        memcpy(packet->data, ip, length);
        *(first ? &last->next : &first) = packet;
        last = packet;
    }
}

static void deliver(void) {
    while (first && first->due_us <= now_us()) {
        struct packet *packet = first;
        first = packet->next;
        if (write(devices[packet->to].fd, packet->data, packet->length) < 0) perror("deliver");
        free(packet);
    }
}

int main(int count, char **arguments) {
    if (count != 2) return 2;
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, open(arguments[1], O_RDWR), 0);
    if (control == MAP_FAILED) return 1;
    for (int region = 0; region < REGIONS; region++) devices[region] = (struct pollfd){open_device(region), POLLIN, 0};
    puts("ready");
    fflush(stdout);
    for (;;) {
        int64_t wait = 1000000, now = now_us();
        if (first && first->due_us - now < wait) wait = first->due_us - now;
        if (wait < 0) wait = 0;
        ppoll(devices, REGIONS, &(struct timespec){wait / 1000000, wait % 1000000 * 1000}, NULL);
        for (int region = 0; region < REGIONS; region++)
            if (devices[region].revents & POLLIN) receive(region);
        deliver();
    }
}
