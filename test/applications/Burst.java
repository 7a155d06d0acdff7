// java Burst.java CA CERT KEY ENDPOINT COUNT BYTES CONNECTIONS: puts COUNT values concurrently through jetcd with mutual TLS,
// gets them concurrently, and prints how many are equal. Exits with 1 if a call fails.

import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.kv.GetResponse;
import io.grpc.netty.GrpcSslContexts;
import io.netty.handler.ssl.SslContext;
import java.io.File;
import java.util.List;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.function.IntFunction;
import java.util.stream.IntStream;

public class Burst {
  public static void main(String[] args) {
    // jetcd's threads would keep the process alive.
    try {
      System.out.println(countEqualValues(args));
      System.exit(0);
    } catch (Throwable error) {
      error.printStackTrace();
      System.exit(1);
    }
  }

  static long countEqualValues(String[] args) throws Exception {
    SslContext tls =
        GrpcSslContexts.forClient()
            .trustManager(new File(args[0]))
            .keyManager(new File(args[1]), new File(args[2]))
            .build();
    int count = Integer.parseInt(args[4]);
    int bytes = Integer.parseInt(args[5]);
    int connections = Integer.parseInt(args[6]);
    List<KV> clients = times(connections, n -> connect(tls, args[3]));
    List<ByteSequence> values = times(count, n -> value(n, bytes));

    concurrently(connections, n -> clients.get(n).get(key(n)));
    concurrently(count, n -> clients.get(n % connections).put(key(n), values.get(n)));
    List<GetResponse> read = concurrently(count, n -> clients.get(n % connections).get(key(n)));
    return IntStream.range(0, count).filter(n -> read.get(n).getKvs().get(0).getValue().equals(values.get(n))).count();
  }

  /** A retry would hide a failed call. */
  static KV connect(SslContext tls, String endpoint) {
    return Client.builder().endpoints(endpoint).sslContext(tls).authority("127.0.0.1").retryMaxAttempts(0).build().getKVClient();
  }

  static <T> List<T> concurrently(int count, IntFunction<CompletableFuture<T>> start) {
    return times(count, start).stream().map(CompletableFuture::join).toList();
  }

  static <T> List<T> times(int count, IntFunction<T> make) {
    return IntStream.range(0, count).mapToObj(make).toList();
  }

  static ByteSequence key(int number) {
    return ByteSequence.from("burst/" + number, UTF_8);
  }

  static ByteSequence value(int seed, int length) {
    byte[] bytes = new byte[length];
    new Random(seed).nextBytes(bytes);
    return ByteSequence.from(bytes);
  }
}
