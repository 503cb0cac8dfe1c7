#ifndef C_HOLDFAST_STORAGE_H
#define C_HOLDFAST_STORAGE_H

/*
 * Linux calls that the store needs and that Swift's Glibc module omits as GNU extensions, and a scan
 * of SQLite's log. They contain no policy, and keep no state. They return 0 on success or -errno.
 */

#include <stdint.h>

/*
 * Gets the identity of the file at `path`: its inode number, and its birth time in nanoseconds
 * since 1970. The birth time is 0 if the file system does not record it.
 *
 * Fails with an error of statx(2): -ENOENT, -EACCES, -ENOTDIR, -ELOOP, -ENAMETOOLONG or -ENOMEM.
 * Requires Linux 4.11. Thread-safe.
 */
int holdfast_file_identity(const char *path, uint64_t *inode, int64_t *birth);

/*
 * Allocates the blocks for `count` bytes at `offset` of a file, without changing its size.
 *
 * Fails with an error of fallocate(2), such as -ENOSPC or -EOPNOTSUPP.
 */
int holdfast_reserve_blocks(int fd, int64_t offset, int64_t count);

/*
 * Reads at least the bytes from `start` to `end` of a file, writes them back, and syncs the file.
 *
 * It uses direct I/O where the file system has it. After a failed write to a new block, ext4 can
 * still regard the block as unwritten, even if the cached page is written again.
 *
 * Fails with an error of read(2), write(2) or fsync(2).
 */
int holdfast_rewrite(int fd, int64_t start, int64_t end);

/*
 * Reads the first block of a file from its device, and leaves the descriptor in direct mode.
 *
 * Fails with -EINVAL if the file system has no direct I/O, or with an error of read(2).
 */
int holdfast_read_uncached(int fd);

/*
 * Gets the salt of a write-ahead log of SQLite, and the number of frames up to its last intact
 * commit. Both are 0 if the header is invalid. SQLite reveals that number only by a checkpoint.
 * See section 4 of https://www.sqlite.org/fileformat.html.
 *
 * Fails with an error of read(2).
 */
int holdfast_scan_log(int fd, uint64_t *salt, uint32_t *frames);

/*
 * Sets the name of the calling thread, as shown by `ps -T` and gdb. A name of more than 15 bytes is
 * ignored. See pthread_setname_np(3).
 */
void holdfast_name_this_thread(const char *name);

#endif
