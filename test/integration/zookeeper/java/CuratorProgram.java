import java.nio.charset.StandardCharsets;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.api.transaction.CuratorTransactionResult;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.CreateMode;

/** What applications do with Curator. Prints results; Curator's log goes to standard error. */
public class CuratorProgram {
    public static void main(String[] args) throws Exception {
        String server = args[0];
        CuratorFramework client = CuratorFrameworkFactory.newClient(server, new RetryOneTime(1000));
        client.start();
        if (!client.blockUntilConnected(20, TimeUnit.SECONDS)) throw new Exception("not connected");
        client.create().creatingParentsIfNeeded().withMode(CreateMode.EPHEMERAL).forPath("/curator/a", bytes("x"));
        System.out.println("read " + new String(client.getData().forPath("/curator/a"), StandardCharsets.UTF_8));
        for (CuratorTransactionResult result : client.transaction().forOperations(
                client.transactionOp().create().forPath("/curator/b", bytes("y")),
                client.transactionOp().delete().forPath("/curator/b"))) {
            System.out.println(result.getType() + " " + result.getForPath());
        }
        // Curator reads the configuration in the background, at the start and when it is connected.
        Thread.sleep(1000);
        boolean kept = server.equals(client.getZookeeperClient().getCurrentConnectionString());
        System.out.println(kept ? "the same servers" : "other servers");
        client.close();
    }

    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }
}
