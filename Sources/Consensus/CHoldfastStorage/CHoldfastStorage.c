#define _GNU_SOURCE
#include "CHoldfastStorage.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

int holdfast_file_identity(const char *path, uint64_t *inode, int64_t *birth) {
    struct statx status;
    if (statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &status) < 0) return -errno;
    *inode = status.stx_ino;
    *birth = (status.stx_mask & STATX_BTIME)
        ? (int64_t)((uint64_t)status.stx_btime.tv_sec * 1000000000u + status.stx_btime.tv_nsec)
        : 0;
    return 0;
}

int holdfast_reserve_blocks(int fd, int64_t offset, int64_t count) {
    return fallocate(fd, FALLOC_FL_KEEP_SIZE, offset, count) < 0 ? -errno : 0;
}

int holdfast_rewrite(int fd, int64_t start, int64_t end) {
    enum { block = 4096, chunk = 8 << 20 };
    char *buffer = aligned_alloc(block, chunk);
    if (buffer == NULL) return -ENOMEM;
    int error = 0;
    for (off_t at = start / block * block; at < end && error == 0; at += chunk) {
        ssize_t count = pread(fd, buffer, chunk, at);
        if (count < 0) error = errno;
        if (count <= 0) break;
        ssize_t padded = (count + block - 1) / block * block;
        memset(buffer + count, 0, (size_t)(padded - count));
        ssize_t written = fcntl(fd, F_SETFL, O_DIRECT) < 0 ? -1 : pwrite(fd, buffer, (size_t)padded, at);
        if (written < 0 && errno != EINVAL) error = errno;
        fcntl(fd, F_SETFL, 0);
        if (error == 0 && written < count) {
            written = pwrite(fd, buffer, (size_t)count, at);
            if (written < count) error = written < 0 ? errno : ENOSPC;
        }
        if (written > count && ftruncate(fd, at + count) < 0) error = errno;
    }
    free(buffer);
    return error == 0 && fsync(fd) < 0 ? -errno : -error;
}

int holdfast_read_uncached(int fd) {
    _Alignas(4096) char block[4096];
    return fcntl(fd, F_SETFL, O_DIRECT | O_NOATIME) < 0 || pread(fd, block, sizeof block, 0) < 0 ? -errno : 0;
}

static void add_to_checksum(uint32_t sum[2], const uint32_t *words, size_t count, int is_big_endian) {
    for (size_t i = 0; i < count; i += 2) {
        sum[0] += (is_big_endian ? be32toh(words[i]) : le32toh(words[i])) + sum[1];
        sum[1] += (is_big_endian ? be32toh(words[i + 1]) : le32toh(words[i + 1])) + sum[0];
    }
}

int holdfast_scan_log(int fd, uint64_t *salt, uint32_t *frames) {
    uint32_t header[8] = {0}, frame[6 + 65536 / 4], sum[2] = {0, 0};
    *salt = *frames = 0;
    if (pread(fd, header, sizeof header, 0) < 0) return -errno;
    uint32_t magic = be32toh(header[0]), page = be32toh(header[2]);
    add_to_checksum(sum, header, 6, magic & 1);
    if ((magic | 1) != 0x377F0683 || page < 512 || page > 65536 || page % 8 != 0) return 0;
    if (sum[0] != be32toh(header[6]) || sum[1] != be32toh(header[7])) return 0;
    *salt = (uint64_t)be32toh(header[4]) << 32 | be32toh(header[5]);
    ssize_t size = 24 + page;
    for (uint32_t index = 0;; index++) {
        ssize_t count = pread(fd, frame, (size_t)size, (off_t)sizeof header + index * size);
        if (count < size) return count < 0 ? -errno : 0;
        if (frame[0] == 0 || frame[2] != header[4] || frame[3] != header[5]) return 0;
        add_to_checksum(sum, frame, 2, magic & 1);
        add_to_checksum(sum, frame + 6, page / 4, magic & 1);
        if (sum[0] != be32toh(frame[4]) || sum[1] != be32toh(frame[5])) return 0;
        if (frame[1] != 0) *frames = index + 1;
    }
}

void holdfast_name_this_thread(const char *name) { (void)pthread_setname_np(pthread_self(), name); }
