#define _GNU_SOURCE
#include "CHoldfastLinux.h"

#include <fcntl.h>
#include <stddef.h>
#include <sys/mman.h>
#include <unistd.h>

/* The needed fields of struct vmclock_abi (include/uapi/linux/vmclock-abi.h), little-endian. */
struct vmclock {
    uint32_t magic, size;
    uint16_t version;
    uint8_t counter, time_type;
    uint32_t sequence;
    uint64_t disruption_marker;
    uint64_t flags;
    uint8_t time[72];
    uint64_t generation;
};

_Static_assert(offsetof(struct vmclock, generation) == 104, "as the kernel lays it out");

enum {
    page_size = 4096,
    vmclock_magic = 0x4B4C4356,
    /* VMCLOCK_FLAG_VM_GEN_COUNTER_PRESENT. Without it, the structure may lack `generation`. */
    flag_generation = 1 << 8,
};

/* The size of a structure that has the disruption marker and no later field. */
enum { min_size = offsetof(struct vmclock, flags) };

const void *holdfast_vmclock_map(const char *path) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return NULL;
    void *page = mmap(NULL, page_size, PROT_READ, MAP_SHARED, fd, 0);
    close(fd);
    if (page == MAP_FAILED) return NULL;
    const volatile struct vmclock *clock = page;
    if (clock->magic == vmclock_magic && clock->size >= min_size) return page;
    munmap(page, page_size);
    return NULL;
}

/* About 10 us. That exceeds the hypervisor's update time, and a longer spin delays deadlines. */
enum { read_attempts = 20000 };

bool holdfast_vmclock_read(const void *page, struct holdfast_vmclock *reading) {
    const volatile struct vmclock *clock = page;
    bool has_full_size = clock->size >= sizeof *clock;
    for (int attempt = 0; attempt < read_attempts; attempt++) {
        uint32_t before = __atomic_load_n(&clock->sequence, __ATOMIC_ACQUIRE);
        uint64_t flags = has_full_size ? __atomic_load_n(&clock->flags, __ATOMIC_ACQUIRE) : 0;
        reading->marker = __atomic_load_n(&clock->disruption_marker, __ATOMIC_ACQUIRE);
        reading->has_generation = (flags & flag_generation) != 0;
        reading->generation =
            reading->has_generation ? __atomic_load_n(&clock->generation, __ATOMIC_ACQUIRE) : 0;
        __atomic_thread_fence(__ATOMIC_ACQUIRE);
        uint32_t after = __atomic_load_n(&clock->sequence, __ATOMIC_RELAXED);
        if (before % 2 == 0 && before == after) return true;
    }
    return false;
}
