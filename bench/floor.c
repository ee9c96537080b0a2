// The least that a durable broker must do for `txbench tx`: read a request, checksum it, flush it to a journal, answer,
// and later write and flush it to a segment. It is a yardstick: it keeps no state, serves no Fetch, and trusts its client.
//
// One thread serves the sockets, a second flushes the journal, and a third flushes the segment.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>
#ifdef __aarch64__
#include <arm_acle.h>
#define crc32c __crc32cd
#else
#include <nmmintrin.h>
#define crc32c _mm_crc32_u64
#endif

enum { PAGE_BYTES = 4096, JOURNAL_BYTES = 32 << 20, FRAME_BYTES = 8 << 20, CHUNK_BYTES = 256 << 10 };
enum { SETTLE_BYTES = 4 << 20, INPUT_BYTES = 2 << 20, REPLY_BYTES = 1024 };
enum { MAX_REPLIES = 1024, MAX_SOCKETS = 4096, MAX_EVENTS = 256, PARTITIONS = 6 };
enum { PRODUCE = 0, FETCH = 1, METADATA = 3, FIND_COORDINATOR = 10, API_VERSIONS = 18, CREATE_TOPICS = 19 };
enum { INIT_PRODUCER_ID = 22, ADD_PARTITIONS_TO_TXN = 24, END_TXN = 26, UNSUPPORTED_VERSION = 35 };

struct reply { int fd, len; uint8_t bytes[REPLY_BYTES]; };
// The requests that share one flush, and the replies that wait for it.
struct frame { uint8_t *bytes; size_t len; int waiting; struct reply replies[MAX_REPLIES]; };
struct connection { uint8_t *bytes; size_t len; };

static int port, journal, segment, flushed_event, settle_event;
static struct connection connections[MAX_SOCKETS];

// The lock guards the open frame and the released replies.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t flush_wanted = PTHREAD_COND_INITIALIZER;
static struct frame frames[2], *open_frame = frames;
static struct reply released[4 * MAX_REPLIES];
static int released_count;

static void write_at(int fd, const uint8_t *bytes, size_t len, off_t position) {
    if (pwrite(fd, bytes, len, position) != (ssize_t)len) err(1, "write");
}

static void store(const struct frame *frame) {
    static off_t position, segment_end, settled;
    static uint8_t chunk[CHUNK_BYTES + FRAME_BYTES];
    static size_t chunk_len;
    size_t padded = (frame->len + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
    if (position + padded > JOURNAL_BYTES) position = 0;
    write_at(journal, frame->bytes, padded, position);
    position += padded;
    memcpy(chunk + chunk_len, frame->bytes, frame->len);
    chunk_len += frame->len;
    if (chunk_len >= CHUNK_BYTES) {
        write_at(segment, chunk, chunk_len, segment_end);
        segment_end += chunk_len;
        chunk_len = 0;
    }
    if (segment_end - settled >= SETTLE_BYTES) {
        settled = segment_end;
        eventfd_write(settle_event, 1);
    }
}

static void *flush_journal(void *unused) {
    pthread_mutex_lock(&lock);
    for (;;) {
        while (!open_frame->waiting) pthread_cond_wait(&flush_wanted, &lock);
        struct frame *frame = open_frame;
        open_frame = frame == frames ? frames + 1 : frames;
        pthread_mutex_unlock(&lock);
        store(frame);
        pthread_mutex_lock(&lock);
        memcpy(released + released_count, frame->replies, frame->waiting * sizeof(struct reply));
        released_count += frame->waiting;
        frame->len = frame->waiting = 0;
        eventfd_write(flushed_event, 1);
    }
    return unused;
}

// A real broker can reuse its journal only when the segment is on disk too.
static void *flush_segment(void *unused) {
    for (eventfd_t count; !eventfd_read(settle_event, &count);)
        if (fdatasync(segment)) err(1, "flush");
    return unused;
}

static void add_to_journal(const uint8_t *bytes, size_t len) {
    // Without `volatile`, the compiler would leave the checksum out.
    static volatile uint64_t sum;
    uint64_t crc = 0, word;
    for (size_t at = 0; at + 8 <= len; at += 8) {
        memcpy(&word, bytes + at, 8);
        crc = crc32c(crc, word);
    }
    sum += crc;
    if (open_frame->len + len > FRAME_BYTES || open_frame->waiting == MAX_REPLIES) errx(1, "a frame is full");
    memcpy(open_frame->bytes + open_frame->len, bytes, len);
    open_frame->len += len;
}

// The rest of the request that is being read, and its reply. A width is in bytes.
static uint8_t *in;
static struct reply out;

static int64_t get(int width) {
    int64_t value = (int8_t)*in++;
    while (--width) value = value * 256 + *in++;
    return value;
}

static void put(int width, int64_t value) {
    while (width--) out.bytes[out.len++] = value >> 8 * width;
}

static int64_t echo(int width) {
    int64_t value = get(width);
    put(width, value);
    return value;
}

static int echo_count(void) {
    int count = get(4);
    put(4, count < 0 ? 0 : count);
    return count;
}

static void echo_string(void) {
    for (int left = echo(2); left > 0; left--) echo(1);
}

static void skip_string(void) {
    int len = get(2);
    if (len > 0) in += len;
}

static void put_no_error(void) { put(2, 0); }
static void put_no_throttle(void) { put(4, 0); }
static void put_null_string(void) { put(2, -1); }

static void put_broker(void) {
    const char *host = "127.0.0.1";
    put(4, 1);
    put(2, strlen(host));
    while (*host) put(1, *host++);
    put(4, port);
}

static void api_versions(int version) {
    static const int16_t apis[][3] = {
        {PRODUCE, 3, 7}, {FETCH, 4, 11}, {METADATA, 1, 1}, {FIND_COORDINATOR, 1, 2}, {API_VERSIONS, 0, 2},
        {CREATE_TOPICS, 2, 2}, {INIT_PRODUCER_ID, 0, 1}, {ADD_PARTITIONS_TO_TXN, 0, 1}, {END_TXN, 0, 1},
    };
    const int count = sizeof apis / sizeof *apis;
    put(2, version > 2 ? UNSUPPORTED_VERSION : 0);
    put(4, count);
    for (int api = 0; api < count; api++)
        for (int field = 0; field < 3; field++) put(2, apis[api][field]);
    if (version == 1 || version == 2) put_no_throttle();
}

static void metadata(void) {
    put(4, 1);
    put_broker();
    put_null_string(); // rack
    put(4, 1);         // controller
    for (int topics = echo_count(); topics > 0; topics--) {
        put_no_error();
        echo_string();
        put(1, 0); // not internal
        put(4, PARTITIONS);
        for (int partition = 0; partition < PARTITIONS; partition++) {
            put_no_error();
            put(4, partition);
            // Broker 1 is the leader, the one replica, and the one that is in sync.
            for (int field = 0; field < 5; field++) put(4, 1);
        }
    }
}

static void add_partitions_to_txn(void) {
    skip_string();
    in += 10; // producer id and epoch
    put_no_throttle();
    for (int topics = echo_count(); topics > 0; topics--) {
        echo_string();
        for (int partitions = echo_count(); partitions > 0; partitions--) {
            echo(4);
            put_no_error();
        }
    }
}

static void produce(void) {
    static int64_t ends[PARTITIONS];
    skip_string();
    in += 6; // acks and timeout
    for (int topics = echo_count(); topics > 0; topics--) {
        echo_string();
        for (int partitions = echo_count(); partitions > 0; partitions--) {
            int64_t *end = ends + echo(4) % PARTITIONS;
            int len = get(4);
            uint8_t *next = in + len;
            put_no_error();
            put(8, *end);
            put(8, -1); // append time
            put(8, 0);  // log start
            in += 57;   // the batch's header up to its count of records
            *end += get(4);
            in = next;
        }
    }
    put_no_throttle();
}

static void send_reply(const struct reply *reply) {
    send(reply->fd, reply->bytes, reply->len, MSG_NOSIGNAL);
}

static void answer(int fd, uint8_t *request, size_t len) {
    static int64_t producers;
    in = request;
    int key = get(2);
    int version = get(2);
    out.fd = fd;
    out.len = 4;
    echo(4);       // correlation id
    skip_string(); // client id
    switch (key) {
    case API_VERSIONS: api_versions(version); break;
    case METADATA: metadata(); break;
    case ADD_PARTITIONS_TO_TXN: add_partitions_to_txn(); break;
    case PRODUCE: produce(); break;
    case FIND_COORDINATOR: put_no_throttle(); put_no_error(); put_null_string(); put_broker(); break;
    case CREATE_TOPICS: put_no_throttle(); echo_count(); echo_string(); put_no_error(); put_null_string(); break;
    case INIT_PRODUCER_ID: put_no_throttle(); put_no_error(); put(8, ++producers); put(2, 0); break;
    case END_TXN: put_no_throttle(); put_no_error(); break;
    default: shutdown(fd, SHUT_RDWR); return;
    }
    uint32_t length = htonl(out.len - 4);
    memcpy(out.bytes, &length, 4);
    int waits = key == PRODUCE || key == END_TXN;
    pthread_mutex_lock(&lock);
    if (waits || key == ADD_PARTITIONS_TO_TXN) add_to_journal(request, len);
    if (waits) open_frame->replies[open_frame->waiting++] = out;
    pthread_mutex_unlock(&lock);
    if (!waits) send_reply(&out);
}

static void receive(int fd) {
    struct connection *connection = connections + fd;
    ssize_t got = read(fd, connection->bytes + connection->len, INPUT_BYTES - connection->len);
    if (got <= 0) {
        close(fd);
        return;
    }
    connection->len += got;
    size_t at = 0;
    while (connection->len - at >= 4) {
        in = connection->bytes + at;
        size_t len = get(4);
        if (connection->len - at - 4 < len) break;
        answer(fd, in, len);
        at += 4 + len;
    }
    connection->len -= at;
    memmove(connection->bytes, connection->bytes + at, connection->len);
}

static void watch(int poller, int fd, uint32_t events) {
    if (epoll_ctl(poller, EPOLL_CTL_ADD, fd, &(struct epoll_event){events, {.fd = fd}})) err(1, "epoll");
}

static void admit(int poller, int listener) {
    int fd = accept(listener, NULL, NULL);
    if (fd < 0 || fd >= MAX_SOCKETS) errx(1, "a connection cannot be accepted");
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (!connections[fd].bytes) connections[fd].bytes = malloc(INPUT_BYTES);
    connections[fd].len = 0;
    watch(poller, fd, EPOLLIN);
}

int main(int argc, char **argv) {
    if (argc != 3) errx(2, "usage: floor PORT DIR");
    port = atoi(argv[1]);
    if (chdir(argv[2])) err(1, "%s", argv[2]);
    for (int i = 0; i < 2; i++) frames[i].bytes = memset(aligned_alloc(PAGE_BYTES, FRAME_BYTES), 0, FRAME_BYTES);
    journal = open("journal", O_CREAT | O_WRONLY | O_DIRECT | O_DSYNC, 0600);
    segment = open("segment", O_CREAT | O_WRONLY, 0600);
    if (journal < 0 || segment < 0) err(1, "open");
    for (off_t at = 0; at < JOURNAL_BYTES; at += FRAME_BYTES) write_at(journal, frames->bytes, FRAME_BYTES, at);

    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 512)) err(1, "listen");
    int poller = epoll_create1(0);
    flushed_event = eventfd(0, EFD_NONBLOCK);
    settle_event = eventfd(0, 0);
    watch(poller, listener, EPOLLIN);
    watch(poller, flushed_event, EPOLLIN | EPOLLET);
    pthread_t thread;
    pthread_create(&thread, NULL, flush_journal, NULL);
    pthread_create(&thread, NULL, flush_segment, NULL);
    for (;;) {
        struct epoll_event events[MAX_EVENTS];
        int count = epoll_wait(poller, events, MAX_EVENTS, -1);
        for (int i = 0; i < count; i++) {
            int fd = events[i].data.fd;
            if (fd == listener) admit(poller, listener);
            else if (fd != flushed_event) receive(fd);
        }
        pthread_mutex_lock(&lock);
        for (int i = 0; i < released_count; i++) send_reply(released + i);
        released_count = 0;
        if (open_frame->waiting) pthread_cond_signal(&flush_wanted);
        pthread_mutex_unlock(&lock);
    }
}
