// java Workload.java CA CERT KEY ENDPOINT...: uses KV, Watch, Lease, Lock and Election through jetcd with mutual TLS, and
// prints one JSON record for each result. jetcd-workload.ts checks them. A line on stdin stops the writers, and EOF exits.

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.election.LeaderKey;
import io.etcd.jetcd.election.NotLeaderException;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.CloseableClient;
import io.grpc.CallOptions;
import io.grpc.Channel;
import io.grpc.ClientCall;
import io.grpc.ClientInterceptor;
import io.grpc.MethodDescriptor;
import io.grpc.netty.GrpcSslContexts;
import io.grpc.stub.StreamObserver;
import io.netty.handler.ssl.SslContext;
import java.io.File;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;

public class Workload {
  static final long TTL_SECONDS = 30;
  static final long CALL_TIMEOUT_SECONDS = 4;
  static final long PAUSE_MS = 100;
  static final long HOLD_MS = 200;

  /** Balances over all members, as jetcd does by default. */
  static Client balanced;
  /** One client for each member, so that every member is used in every state. */
  static final List<Client> pinned = new ArrayList<>();
  static volatile boolean isWriting = true;

  public static void main(String[] args) throws Exception {
    SslContext tls =
        GrpcSslContexts.forClient()
            .trustManager(new File(args[0]))
            .keyManager(new File(args[1]), new File(args[2]))
            .build();
    String[] endpoints = Arrays.copyOfRange(args, 3, args.length);
    balanced = connect(tls, endpoints);
    for (String endpoint : endpoints) pinned.add(connect(tls, endpoint));

    long lease = grant();
    keepAlive(lease, "registration");
    PutOption leased = PutOption.builder().withLeaseId(lease).build();
    retry(0, client -> client.getKVClient().put(bytes("registration"), bytes(""), leased));

    List<Thread> writers = new ArrayList<>();
    for (int position = 0; position < pinned.size(); position++) {
      int member = position;
      watch(member, new AtomicLong(1));
      writers.add(start(() -> write(member)));
      start(() -> contend("lock", member, Workload::lock));
      start(() -> contend("election", member, Workload::campaign));
    }

    System.in.read();
    isWriting = false;
    for (Thread writer : writers) writer.join();
    record("stopped", "writers", "", 0);
    System.in.readAllBytes();
    System.exit(0);
  }

  static Client connect(SslContext tls, String... endpoints) {
    // jetcd sets no deadlines itself.
    ClientInterceptor deadline =
        new ClientInterceptor() {
          @Override
          public <Q, R> ClientCall<Q, R> interceptCall(MethodDescriptor<Q, R> method, CallOptions options, Channel next) {
            boolean isUnary = method.getType() == MethodDescriptor.MethodType.UNARY;
            return next.newCall(method, isUnary ? options.withDeadlineAfter(CALL_TIMEOUT_SECONDS, SECONDS) : options);
          }
        };
    return Client.builder().endpoints(endpoints).sslContext(tls).authority("127.0.0.1").interceptor(deadline).build();
  }

  /** Puts new keys through one member, and reads each back through the next member. */
  static void write(int member) {
    for (int count = 0; isWriting; count++) {
      String key = "kv/" + member + "/" + count;
      try {
        var put = pinned.get(member).getKVClient().put(bytes(key), bytes("")).join();
        record("put", "writer " + member, key, put.getHeader().getRevision());
        var get = pinned.get((member + 1) % pinned.size()).getKVClient().get(bytes(key)).join();
        if (get.getKvs().isEmpty()) record("violation", "writer " + member, "a stale read of " + key, 0);
      } catch (CompletionException error) {
        failed("writer " + member, error);
      }
      pause(PAUSE_MS);
    }
  }

  /** jetcd resumes a watch whose member is unavailable. After other errors it completes the watch, and the application resumes it. */
  static void watch(int member, AtomicLong next) {
    String actor = "watcher " + member;
    WatchOption option = WatchOption.builder().isPrefix(true).withRevision(next.get()).build();
    Watch.Listener listener =
        Watch.listener(
            response -> {
              for (var event : response.getEvents()) {
                long revision = event.getKeyValue().getModRevision();
                record("event", actor, event.getKeyValue().getKey().toString(UTF_8), revision);
                next.set(revision + 1);
              }
            },
            error -> failed(actor, error),
            () ->
                start(
                    () -> {
                      pause(PAUSE_MS);
                      watch(member, next);
                    }));
    pinned.get(member).getWatchClient().watch(bytes("kv/"), option, listener);
  }

  /** A lock or a leadership that has been acquired. */
  record Claim(Function<Client, CompletableFuture<Boolean>> isHeld, Function<Client, CompletableFuture<?>> release) {}

  interface Acquire {
    Claim with(Client client, long lease);
  }

  static Claim lock(Client via, long lease) {
    ByteSequence key = via.getLockClient().lock(bytes("lock"), lease).join().getKey();
    return new Claim(
        client -> client.getKVClient().get(key).thenApply(response -> response.getCount() == 1),
        client -> client.getLockClient().unlock(key));
  }

  static Claim campaign(Client via, long lease) {
    LeaderKey leader = via.getElectionClient().campaign(bytes("election"), lease, bytes("elected")).join().getLeader();
    return new Claim(
        client ->
            client
                .getElectionClient()
                .proclaim(leader, bytes("proclaimed"))
                .handle(
                    (response, error) -> {
                      if (error == null) return true;
                      if (error instanceof NotLeaderException || error.getCause() instanceof NotLeaderException) return false;
                      throw new CompletionException(error);
                    }),
        client -> client.getElectionClient().resign(leader));
  }

  /**
   * Acquires, holds and releases, through each member in turn. The lease is reused after a release, however many attempts that took.
   * It is replaced after a failed acquisition, because etcd then deletes the waiter's key at an unknown time.
   */
  static void contend(String name, int contender, Acquire acquire) {
    String actor = name + " " + contender;
    int member = contender;
    while (true) {
      long lease = grant();
      try (CloseableClient renewal = keepAlive(lease, actor)) {
        while (true) {
          Claim claim = acquire.with(pinned.get(++member % pinned.size()), lease);
          record("acquired", actor, name, 0);
          pause(HOLD_MS);
          if (!retry(member, claim.isHeld())) record("violation", actor, "the holder's key is gone", 0);
          record("releasing", actor, name, 0);
          retry(member + 1, client -> claim.release().apply(client));
        }
      } catch (CompletionException error) {
        failed(actor, error);
      }
      retry(
          member + 1,
          client ->
              client
                  .getLeaseClient()
                  .revoke(lease)
                  .exceptionally(
                      error -> {
                        if (error.toString().contains("requested lease not found")) return null;
                        throw new CompletionException(error);
                      }));
    }
  }

  static long grant() {
    return retry(0, client -> client.getLeaseClient().grant(TTL_SECONDS)).getID();
  }

  static CloseableClient keepAlive(long lease, String actor) {
    return balanced
        .getLeaseClient()
        .keepAlive(
            lease,
            new StreamObserver<LeaseKeepAliveResponse>() {
              @Override
              public void onNext(LeaseKeepAliveResponse response) {
                record("renewed", actor, "", 0);
              }

              @Override
              public void onError(Throwable error) {
                failed(actor, error);
              }

              @Override
              public void onCompleted() {
                record("abandoned", actor, "", 0);
              }
            });
  }

  /** Tries the members in turn, beginning with the given one, until the call succeeds. */
  static <T> T retry(int first, Function<Client, CompletableFuture<T>> call) {
    for (int member = first; ; member++) {
      try {
        return call.apply(pinned.get(member % pinned.size())).join();
      } catch (CompletionException error) {
        failed("member " + member % pinned.size(), error);
        pause(PAUSE_MS);
      }
    }
  }

  static void failed(String actor, Throwable error) {
    record("failed", actor, error.toString().replaceAll("[^ -~]|[\"\\\\]", " "), 0);
  }

  /** The records are in real-time order. */
  static synchronized void record(String type, String actor, String text, long revision) {
    String format = "{\"type\":\"%s\",\"actor\":\"%s\",\"text\":\"%s\",\"revision\":%d,\"time\":\"%s\"}%n";
    System.out.print(String.format(format, type, actor, text, revision, java.time.Instant.now()));
  }

  static Thread start(Runnable task) {
    Thread thread = new Thread(task);
    thread.start();
    return thread;
  }

  static void pause(long ms) {
    try {
      Thread.sleep(ms);
    } catch (InterruptedException error) {
      throw new IllegalStateException(error);
    }
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }
}
