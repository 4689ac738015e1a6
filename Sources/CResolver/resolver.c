// resolver.c: the calls behind resolver.h, which need macros, unions and bit fields.
// Belongs here: code that must be in C. Source: resolver(3), arpa/nameser.h; RFC 1035 section 4, RFC 2782.
#include "resolver.h"

#include <arpa/nameser.h>
#include <netdb.h>
#include <resolv.h>
#include <stdint.h>

_Static_assert(MARTLET_DNS_NAME_BYTES == NS_MAXDNAME, "the size of the name buffer");

int martlet_srv_query(const char *name, uint8_t *answer, int size) {
    // Use a private resolver state, so that the thread's state, which getaddrinfo uses, is unchanged.
    struct __res_state state = {0};
    if (res_ninit(&state) != 0) { return -1; }
    const int count = res_nsearch(&state, name, ns_c_in, ns_t_srv, answer, size);
    const int error = state.res_h_errno;
    res_nclose(&state);
    // If the response was truncated to fit the buffer, res_nsearch returns its full length.
    if (count > 0) { return count < size ? count : size; }
    return error == HOST_NOT_FOUND || error == NO_DATA ? 0 : -1;
}

int martlet_dns_answer_count(const uint8_t *message, int size) {
    ns_msg parsed;
    if (ns_initparse(message, size, &parsed) != 0 || ns_msg_getflag(parsed, ns_f_tc) != 0) { return -1; }
    return ns_msg_count(parsed, ns_s_an);
}

int martlet_srv_record(
    const uint8_t *message, int size, int index, uint16_t *priority, uint16_t *port, uint8_t *host) {
    ns_msg parsed;
    ns_rr record;
    if (ns_initparse(message, size, &parsed) != 0) { return -1; }
    if (ns_parserr(&parsed, ns_s_an, index, &record) != 0) { return -1; }
    if (record.type != ns_t_srv || record.rr_class != ns_c_in) { return 0; }
    // Priority, weight and port, then a name that has to end where the record does.
    const int head = 6;
    if (record.rdlength <= head) { return -1; }
    const uint8_t *data = record.rdata;
    *priority = (uint16_t)(data[0] << 8 | data[1]);
    *port = (uint16_t)(data[4] << 8 | data[5]);
    const int length = ns_name_uncompress(message, message + size, data + head, (char *)host, NS_MAXDNAME);
    return length == record.rdlength - head ? 1 : -1;
}
