#ifndef C_CAP_SHIM_H
#define C_CAP_SHIM_H

/* The privileges of a process, from Debian's libcap-dev. Nothing of ours. */
#include <sys/capability.h>

#endif
