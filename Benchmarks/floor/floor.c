// floor.c: the cost of a replicated put and of a linearizable read when only their system calls and TLS remain.
// Belongs here: three single-threaded servers and one client. Never here: elections, heartbeats, a database, gRPC.
//
//   cc -O2 -o floor floor.c -lssl -lcrypto && ./floor DIR
//
// Keeps its logs in unlinked files in DIR. Prints one JSON line per workload, with the names and sizes of bench.py.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stddef.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? (void)0 : (ERR_print_errors_fp(stderr), err(1, "%s", #condition)))

enum { LEADER, FOLLOWER, OTHER_FOLLOWER, CLIENT, SERVERS = CLIENT, PROCESSES };
enum { KEY_BYTES = 8, VALUE_BYTES = 256, PUTS = 2000, READS = 10000 };
enum kind { PUT, APPEND, APPENDED, COMMITTED, GET, CONFIRM, CONFIRMED, VALUE };
struct message { enum kind kind; int index; char data[KEY_BYTES + VALUE_BYTES]; };

static int sockets[PROCESSES][PROCESSES];  // [a][b] is a's end of its connection to b
static SSL *links[PROCESSES];
static pid_t pids[SERVERS];
static _Atomic int *synced;  // each server's last durable index, in memory shared with the client

static void send_to(int to, enum kind kind, int index) {
    struct message message = {.kind = kind, .index = index};
    int payload = kind == PUT || kind == APPEND || kind == VALUE ? sizeof message.data : kind == GET ? KEY_BYTES : 0;
    CHECK(SSL_write(links[to], &message, offsetof(struct message, data) + payload) > 0);
}

// Each message is one TLS record.
static struct message receive(int from) {
    struct message message;
    CHECK(SSL_read(links[from], &message, sizeof message) > 0);
    return message;
}

static void persist(int self, int log, const struct message *entry) {
    CHECK(pwrite(log, entry, sizeof *entry, (entry->index - 1) * sizeof *entry) == sizeof *entry);
    CHECK(fdatasync(log) == 0);
    synced[self] = entry->index;
}

static void handle(int self, int log, int from, struct message message) {
    static int proposer, committed;
    int index = message.index;
    switch (message.kind) {
    case PUT:
        if (self != LEADER) {
            send_to(LEADER, PUT, index);
            break;
        }
        proposer = from;
        send_to(FOLLOWER, APPEND, index);
        send_to(OTHER_FOLLOWER, APPEND, index);
        persist(self, log, &message);
        break;
    case APPEND:
        persist(self, log, &message);
        send_to(LEADER, APPENDED, index);
        break;
    case APPENDED:  // The leader has synced by now, so the first acknowledgment completes the quorum.
        if (index > committed) send_to(proposer, COMMITTED, committed = index);
        break;
    case COMMITTED: send_to(CLIENT, COMMITTED, index); break;
    case GET: send_to(self == LEADER ? FOLLOWER : LEADER, CONFIRM, index); break;
    case CONFIRM: send_to(from, CONFIRMED, index); break;
    case CONFIRMED: send_to(CLIENT, VALUE, index); break;
    case VALUE: errx(1, "a server received a response");
    }
}

// Written zeros, unlike fallocate, leave no metadata for later syncs. Writing single pages avoids large folios.
static int create_log(void) {
    static const char page[4096];
    char name[] = "floor-XXXXXX";
    int log = mkstemp(name);
    CHECK(log >= 0 && unlink(name) == 0);
    for (size_t size = 0; size < 2 * PUTS * sizeof(struct message); size += sizeof page)
        CHECK(write(log, page, sizeof page) == sizeof page);
    CHECK(fsync(log) == 0);
    return log;
}

static void connect_pair(int a, int b) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr *name = (struct sockaddr *)&address;
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    CHECK(bind(listener, name, size) == 0 && listen(listener, 1) == 0 && getsockname(listener, name, &size) == 0);
    CHECK(connect(sockets[a][b] = socket(AF_INET, SOCK_STREAM, 0), name, size) == 0);
    CHECK((sockets[b][a] = accept(listener, NULL, NULL)) >= 0);
    close(listener);
}

// Handshakes are not measured, so the certificate is self-signed and not verified.
static void start_tls(int self) {
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = X509_new();
    CHECK(X509_gmtime_adj(X509_getm_notBefore(cert), 0) && X509_gmtime_adj(X509_getm_notAfter(cert), 3600));
    CHECK(X509_set_pubkey(cert, key) && X509_sign(cert, key, EVP_sha256()));
    CHECK(SSL_CTX_use_cert_and_key(context, cert, key, NULL, 1));
    CHECK(SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) && SSL_CTX_set_num_tickets(context, 0));
    CHECK(SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256"));
    for (int other = 0; other < PROCESSES; other++) {
        if (other == self) continue;
        CHECK(setsockopt(sockets[self][other], IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0);
        SSL *link = links[other] = SSL_new(context);
        CHECK(SSL_set_fd(link, sockets[self][other]) && (self < other ? SSL_accept(link) : SSL_connect(link)) == 1);
        SSL_set_read_ahead(link, 1);  // one read for a record's header and body
    }
}

static void serve(int self) {
    CHECK(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
    int log = create_log(), poller = epoll_create1(0);
    start_tls(self);
    for (int other = 0; other < PROCESSES; other++) {
        struct epoll_event event = {.events = EPOLLIN, .data.u32 = other};
        CHECK(other == self || epoll_ctl(poller, EPOLL_CTL_ADD, sockets[self][other], &event) == 0);
    }
    for (;;) {
        struct epoll_event events[PROCESSES];
        int count = epoll_wait(poller, events, PROCESSES, -1);
        for (int i = 0; i < count; i++) {
            int from = events[i].data.u32;
            do handle(self, log, from, receive(from));
            while (SSL_has_pending(links[from]));
        }
    }
}

static double seconds(clockid_t clock) {
    struct timespec time;
    CHECK(clock_gettime(clock, &time) == 0);
    return time.tv_sec + time.tv_nsec / 1e9;
}

struct usage { double cpu, switches; };

static struct usage server_usage(void) {
    struct usage usage = {0};
    for (int server = 0; server < SERVERS; server++) {
        clockid_t clock;
        CHECK(clock_getcpuclockid(pids[server], &clock) == 0);
        usage.cpu += seconds(clock);
        char text[256];
        snprintf(text, sizeof text, "/proc/%d/status", pids[server]);
        FILE *status = fopen(text, "r");
        CHECK(status);
        for (double count; fgets(text, sizeof text, status);)
            if (sscanf(text, "%*[a-z]_ctxt_switches: %lf", &count) == 1) usage.switches += count;
        fclose(status);
    }
    return usage;
}

static int ascending(const void *a, const void *b) {
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

static void measure(const char *workload, int member, enum kind kind, int count) {
    static int index;
    double latencies[count];
    struct usage before = server_usage();
    for (int i = 0; i < count; i++) {
        double start = seconds(CLOCK_MONOTONIC);
        send_to(member, kind, kind == PUT ? ++index : index);
        CHECK(receive(member).index == index);
        latencies[i] = seconds(CLOCK_MONOTONIC) - start;
    }
    for (int server = 0; server < SERVERS; server++)
        while (synced[server] < index) usleep(1000);  // The slower follower's work counts too.
    struct usage after = server_usage();
    qsort(latencies, count, sizeof *latencies, ascending);
    printf("{\"label\": \"floor\", \"workload\": \"%s\", \"server_cpu_us_per_op\": %.1f, \"switches_per_op\": %.2f, "
           "\"p50_ms\": %.4f, \"p99_ms\": %.4f}\n",
           workload, (after.cpu - before.cpu) / count * 1e6, (after.switches - before.switches) / count,
           latencies[count / 2] * 1e3, latencies[count * 99 / 100] * 1e3);
}

int main(int argc, char **argv) {
    if (argc != 2) errx(2, "usage: floor DIR");
    CHECK(chdir(argv[1]) == 0);
    synced = mmap(NULL, SERVERS * sizeof *synced, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(synced != MAP_FAILED);
    for (int a = 0; a < PROCESSES; a++)
        for (int b = 0; b < a; b++) connect_pair(a, b);
    signal(SIGCHLD, _exit);  // A server that exits fails the run.
    for (int server = 0; server < SERVERS; server++) {
        CHECK((pids[server] = fork()) >= 0);
        if (pids[server] == 0) serve(server);
    }
    start_tls(CLIENT);
    measure("put-seq", FOLLOWER, PUT, PUTS);
    measure("put-seq-leader", LEADER, PUT, PUTS);
    measure("range-lin-1", FOLLOWER, GET, READS);
    measure("range-lin-leader", LEADER, GET, READS);
}
