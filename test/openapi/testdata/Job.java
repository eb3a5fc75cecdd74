import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.InputStream;
import java.net.http.HttpClient;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

/** Uses a client from openapi-generator: java Job NODES RECEIVER ORDERS. clients_test.go checks what it prints. */
final class Job {
    private final List<ApiClient> nodes = new ArrayList<>();
    private int current;

    private Job(String urls) throws Exception {
        KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (InputStream pem = Files.newInputStream(Path.of(System.getenv("CA_FILE")))) {
            store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(pem));
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(store);
        SSLContext tls = SSLContext.getInstance("TLS");
        tls.init(null, trust.getTrustManagers(), null);
        for (String url : urls.split(",")) {
            nodes.add(new ApiClient(HttpClient.newBuilder().sslContext(tls), ApiClient.createDefaultObjectMapper(), url)
                    .setReadTimeout(Duration.ofSeconds(30))
                    .setRequestInterceptor(r -> r.header("Authorization", "Bearer " + System.getenv("API_KEY"))));
        }
    }

    public static void main(String[] args) throws Exception {
        Job job = new Job(args[0]);
        job.serve("before", args[1]);
        job.work(Integer.parseInt(args[2]));
        job.serve("after", args[1]);
    }

    private ApiClient node() {
        return nodes.get(current);
    }

    /** Repeats a call on the next node while it fails for a reason that can pass. */
    private <T> T retry(Callable<T> call) throws Exception {
        while (true) {
            try {
                return call.call();
            } catch (ApiException e) {
                if (e.getCode() != 0 && e.getCode() != 429 && e.getCode() < 503) {
                    throw e;
                }
                System.out.println("retry: " + e);
                current = (current + 1) % nodes.size();
                Thread.sleep(200);
            }
        }
    }

    private static void until(Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            Thread.sleep(100);
        }
    }

    private static String reason(Status error) {
        for (StatusDetailsInner detail : error.getDetails()) {
            if (detail.getActualInstance() instanceof ErrorInfo info) {
                return info.getReason();
            }
        }
        return "";
    }

    private void serve(String customer, String receiver) throws Exception {
        var signUp = new CreateNamespaceRequest().name(customer).reason("signed up").streams(List.of("events"));
        retry(() -> new AccessServiceApi(node()).accessServiceCreateNamespace(signUp, null));
        try {
            retry(() -> new AccessServiceApi(node()).accessServiceCreateNamespace(signUp.reason("another"), null));
        } catch (ApiException e) {
            Status error = node().getObjectMapper().readValue(e.getResponseBody(), Status.class);
            System.out.println(customer + " taken name: " + e.getCode() + " " + reason(error));
        }

        var endpoint = new Destination()
                .description("trial")
                .labels(Map.of("plan", "gold", "trial", "yes"))
                .http(new HttpTarget().url(receiver).headers(Map.of("X-Shop", "7")))
                .subscribe(new Subscribe().stream("events").eventTypes(List.of("invoice.*")));
        var applied = retry(() -> new DestinationServiceApi(node())
                .destinationServiceApplyDestination("billing", endpoint, null, null, null, null, null, customer));
        System.out.println(customer + " secret: " + applied.getGeneratedSecret());

        var event = new PublishRequest().stream("events").eventType("invoice.paid").idempotencyKey("17")
                .payload("{\"invoice\":17}".getBytes(UTF_8));
        var published = retry(() -> new StreamServiceApi(node()).streamServicePublish(event, customer));
        awaitDelivery(customer, "event", published.getEventId());
        var raw = retry(() -> new StreamServiceApi(node()).streamServicePublishRaw(
                "events", "18", null, "invoice.paid", null, null, null, null, null, null, customer, Map.of("invoice", 18)));
        awaitDelivery(customer, "raw event", raw.getEventId());

        var recover = new CreateOperationRequest().operationId("recover").reason("it is back")
                .recover(new Recover().destination("billing").since(OffsetDateTime.now().minusDays(1)));
        retry(() -> new ControlServiceApi(node()).controlServiceCreateOperation(recover, customer));
        Callable<Operation> operation = () -> new ControlServiceApi(node()).controlServiceGetOperation("recover", customer);
        until(() -> retry(operation).getState() == OperationStateValue.COMPLETED);
        System.out.println(customer + " recover: " + retry(operation).getState());

        var link = retry(() -> new PortalServiceApi(node())
                .portalServiceCreatePortalLink(new CreatePortalLinkRequest().ttl("3600s"), customer));
        System.out.println(customer + " portal: " + link.getUrl());

        Map<String, String> noTrial = new HashMap<>();
        noTrial.put("trial", null);
        patch(customer, "first", new Destination().description(null).labels(noTrial)
                .http(new HttpTarget().timeout("20s")).subscribe(new Subscribe().stream("events")));
        patch(customer, "second", new Destination().subscribe(null));
    }

    private void awaitDelivery(String customer, String subject, String id) throws Exception {
        until(() -> !retry(() -> new QueryServiceApi(node()).queryServiceListMessages(null, "DELIVERED", null, null, null,
                null, null, null, null, null, id, null, null, null, null, null, null, null, null, customer))
                .getMessages().isEmpty());
        System.out.println(customer + " " + subject + ": " + id);
    }

    private void patch(String customer, String which, Destination change) throws Exception {
        var updated = retry(() -> new DestinationServiceApi(node())
                .destinationServiceUpdateDestination("billing", change, null, null, null, null, customer));
        System.out.println(customer + " warnings of the " + which + " patch: " + updated.getWarnings());
        retry(() -> new DestinationServiceApi(node()).destinationServiceGetDestination("billing", null, customer));
    }

    private void work(int orders) throws Exception {
        retry(() -> new StreamServiceApi(node()).streamServiceApplyStream("orders", new Stream(), null, null));
        var group = new Subscription().stream("orders").lease("600s");
        retry(() -> subscriptions().subscriptionServiceApplySubscription("workers", group, null, null));
        for (int i = 0; i < orders; i++) {
            var entry = new PublishRequest().stream("orders").orderingKey("shop").idempotencyKey("order-" + i)
                    .payload(("order " + i).getBytes(UTF_8));
            retry(() -> new StreamServiceApi(node()).streamServicePublish(entry, null));
        }
        System.out.println("wrong receipt: " + reason(ack("none").getError()));

        for (int handled = 0; handled < orders; ) {
            for (Delivery delivery : read()) {
                if (handled == orders / 2) {
                    System.out.println("node: " + node().getBaseUri() + "\nwaiting for the kill");
                    System.in.read();
                    var extend = new ExtendBody().receipts(List.of(delivery.getReceipt()));
                    var result = settled(() -> subscriptions().subscriptionServiceExtend("workers", extend, null).getResults());
                    System.out.println("extended after the kill: " + result.getOk());
                }
                System.out.println("handled: " + new String(delivery.getPayload(), UTF_8));
                ack(delivery.getReceipt());
                handled++;
            }
        }
    }

    private SubscriptionServiceApi subscriptions() {
        return new SubscriptionServiceApi(node());
    }

    private List<Delivery> read() throws Exception {
        List<String> tried = new ArrayList<>();
        return retry(() -> {
            var request = new ReadBody().consumer("java").timeoutMs(1000L).requestId(UUID.randomUUID().toString())
                    .lost(tried.stream().limit(4).toList());
            tried.add(request.getRequestId());
            return subscriptions().subscriptionServiceRead("workers", request, null).getDeliveries();
        });
    }

    private ReceiptResult ack(String receipt) throws Exception {
        var request = new AckBody().receipts(List.of(receipt));
        return settled(() -> subscriptions().subscriptionServiceAck("workers", request, null).getResults());
    }

    /** Sends one receipt until its result is final. */
    private ReceiptResult settled(Callable<List<ReceiptResult>> send) throws Exception {
        while (true) {
            ReceiptResult result = retry(send).get(0);
            if (result.getOk() || List.of("INVALID_RECEIPT", "LEASE_ENDED").contains(reason(result.getError()))) {
                return result;
            }
            Thread.sleep(200);
        }
    }
}
