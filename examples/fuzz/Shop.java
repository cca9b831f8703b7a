// cartwheel fuzz -- java Shop.java [first-sibling | retry]
import java.io.*;
import java.net.*;
import java.net.http.*;
import java.util.*;
import java.util.regex.Pattern;

public class Shop {
    static final HttpClient CLIENT = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    static final Set<String> added = Collections.synchronizedSet(new TreeSet<>());
    static final Set<String> sold = Collections.synchronizedSet(new TreeSet<>());

    static HttpResponse<String> send(String method, String url, String body, String header, String value) throws Exception {
        var request = HttpRequest.newBuilder(URI.create(url)).method(method, HttpRequest.BodyPublishers.ofString(body));
        if (value != null) request.header(header, value);
        return CLIENT.send(request.header("Content-Type", "text/plain").build(), HttpResponse.BodyHandlers.ofString());
    }

    /** Returns the status of the visit's last request. */
    static int visit(String id, String name, String node, String mistake) throws Exception {
        String cart = node + "/buckets/carts/keys/alice", sales = node + "/buckets/shop/counters/sales";
        if (name.equals("sell")) {
            sold.add(id);
            var requestId = mistake.equals("retry") ? null : "%032x".formatted(Long.parseLong(id));
            int status = send("POST", sales, "1", "X-Cartwheel-Request-Id", requestId).statusCode();
            return status < 500 ? status : send("POST", sales, "1", "X-Cartwheel-Request-Id", requestId).statusCode();
        }
        var read = send("GET", cart, "", "Accept", "multipart/mixed, */*;q=0.5");
        if (read.statusCode() >= 500) return read.statusCode();
        var items = new TreeSet<>(Set.of(id));
        var siblings = Pattern.compile("\\[(.*)]").matcher(read.body()).results();
        if (name.equals("add") && mistake.equals("first-sibling")) siblings = siblings.limit(1);
        siblings.forEach(sibling -> items.addAll(List.of(sibling.group(1).split(", "))));
        if (name.equals("check")) {
            if (!items.containsAll(added)) throw new AssertionError("an item is lost");
            var count = send("GET", sales, "", "Accept", "*/*");
            if (count.statusCode() == 200 && Integer.parseInt(count.body()) > sold.size()) throw new AssertionError("a sale counts twice");
            return count.statusCode();
        }
        var context = read.headers().firstValue("X-Riak-Vclock").orElse(null);
        int status = send("PUT", cart, items.toString(), "X-Riak-Vclock", context).statusCode();
        if (status == 204) added.add(id);
        return status;
    }

    public static void main(String[] args) throws IOException {
        var socket = new Socket("127.0.0.1", Integer.parseInt(System.getenv("CARTWHEEL_FUZZ_PORT")));
        var control = new PrintWriter(socket.getOutputStream(), true);
        control.println("version 2\nvisits add sell check");
        new BufferedReader(new InputStreamReader(socket.getInputStream())).lines().map(line -> line.split(" ")).forEach(words -> {
            if (words[0].equals("reset")) List.of(added, sold).forEach(Set::clear);
            if (words[0].equals("visit")) new Thread(() -> {
                try {
                    int status = visit(words[1], words[2], "http://127.0.0.1:" + words[5], String.join("", args));
                    control.println(status < 500 ? "ok " + words[1] : "error " + words[1] + " status " + status);
                } catch (IOException error) {
                    control.println("error " + words[1] + " " + error);
                } catch (Exception | AssertionError error) {
                    control.println("fail " + words[1] + " " + error);
                }
            }).start();
        });
    }
}
