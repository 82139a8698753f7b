// client URL,URL,URL STREAMS EACH SECONDS: keeps EACH messages of 16 bytes under way in each stream, and prints the acknowledged ones a
// second. As Quorate's clients do, it sends to the server that leads the stream.
#include <nats/nats.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static atomic_long acknowledged, under_way;
static int64_t until;

static void check(natsStatus status) {
    if (status != NATS_OK) nats_PrintLastErrorStack(stderr), exit(1);
}

static void publish(jsCtx *to, const char *subject) {
    under_way++;
    check(js_PublishAsync(to, subject, "0123456789abcdef", 16, &(jsPubOptions){.MaxWait = 10000}));
}

static void ended(jsCtx *to, natsMsg *message, jsPubAck *ack, jsPubAckErr *error, void *unused) {
    acknowledged += ack != NULL;
    if (nats_Now() < until) publish(to, natsMsg_GetSubject(message));
    natsMsg_Destroy(message);
    under_way--;
}

int main(int count, char **words) {
    int streams = atoi(words[2]), each = atoi(words[3]);
    char *urls[3], names[streams][16];
    jsCtx *servers[3], *leaders[streams];
    for (int nth = 0; nth < 3; nth++) {
        natsConnection *connection;
        check(natsConnection_ConnectTo(&connection, urls[nth] = strsep(&words[1], ",")));
        check(natsConnection_JetStream(&servers[nth], connection, &(jsOptions){.Wait = 20000, .PublishAsync.AckHandler = ended}));
    }
    for (int nth = 0; nth < streams; nth++) {
        jsStreamConfig config;
        jsStreamInfo *info;
        sprintf(names[nth], "s%d", nth);
        jsStreamConfig_Init(&config);
        config.Name = names[nth], config.Storage = js_FileStorage, config.Replicas = 3;
        if (js_GetStreamInfo(&info, servers[0], names[nth], NULL, NULL) != NATS_OK) check(js_AddStream(&info, servers[0], &config, NULL, NULL));
        leaders[nth] = servers[0];
        for (int it = 0; it < 3; it++) // The name of a server is a letter and its port.
            if (info->Cluster->Leader && strstr(urls[it], info->Cluster->Leader + 1)) leaders[nth] = servers[it];
    }
    int64_t begin = nats_Now();
    until = begin + 1000 * atoi(words[4]);
    for (int nth = 0; nth < streams * each; nth++) publish(leaders[nth % streams], names[nth % streams]);
    while (under_way > 0) nats_Sleep(1);
    printf("%f\n", 1000.0 * acknowledged / (nats_Now() - begin));
}
