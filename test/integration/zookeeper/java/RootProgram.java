import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.OpResult;
import org.apache.zookeeper.OpResult.ErrorResult;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;

/** Prints what a server makes of operations on `/` within a transaction. */
public class RootProgram {
    public static void main(String[] args) throws Exception {
        ZooKeeper client = new ZooKeeper(args[0], 10000, event -> {});
        client.create("/app", null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
        ZooKeeper inside = new ZooKeeper(args[0] + "/app", 10000, event -> {});
        for (ZooKeeper one : List.of(client, inside)) {
            print(one, Op.check("/", 0), Op.setData("/", new byte[1], -1));
            print(one, Op.create("/x", null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT), Op.delete("/", -1));
            print(one, Op.create("/", null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT), Op.check("/", -1));
            print(one, Op.check("/", -1), Op.delete("/", -1), Op.check("/", -1));
        }
        System.out.println("/app is " + (client.exists("/app", false) == null ? "gone" : "there"));
        inside.close();
        client.close();
    }

    private static void print(ZooKeeper client, Op... ops) throws InterruptedException {
        try {
            client.multi(Arrays.asList(ops));
            System.out.println("done");
        } catch (KeeperException error) {
            List<String> codes = new ArrayList<>();
            for (OpResult result : error.getResults()) {
                codes.add(String.valueOf(KeeperException.Code.get(((ErrorResult) result).getErr())));
            }
            System.out.println(error.code() + ": " + String.join(", ", codes));
        }
    }
}
