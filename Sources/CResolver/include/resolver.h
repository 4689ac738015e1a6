// resolver.h: SRV records from the C library's resolver.
// Belongs here: declarations without system types. Never here: which names are looked up (SystemResolver.swift).
#pragma once

/// The bytes of the longest domain name with its NUL: NS_MAXDNAME.
#define MARTLET_DNS_NAME_BYTES 1025

/// Asks the system's name servers for the SRV records of a name, in the domains that are searched too.
///
/// Blocks for as long as resolv.conf allows. Returns how many bytes of `answer` were filled, 0 if there are no such
/// records, -1 if no name server had an answer.
int martlet_srv_query(const char *name, unsigned char *answer, int size);

/// How many records a message answers with, of all types; -1 if it is cut or malformed.
int martlet_dns_answer_count(const unsigned char *message, int size);

/// Reads one of the answers: 1 if it is an SRV record, 0 if it is another one, -1 if it is malformed.
///
/// `host` takes MARTLET_DNS_NAME_BYTES bytes, and ends in a NUL.
int martlet_srv_record(
    const unsigned char *message, int size, int index, unsigned short *priority, unsigned short *port,
    unsigned char *host);
