#ifndef C_SYSTEMD_SHIM_H
#define C_SYSTEMD_SHIM_H

/* Readiness, the watchdog, the descriptor store and the journal, from Debian's libsystemd-dev. */
#define SD_JOURNAL_SUPPRESS_LOCATION
#include <systemd/sd-daemon.h>
#include <systemd/sd-journal.h>

#endif
