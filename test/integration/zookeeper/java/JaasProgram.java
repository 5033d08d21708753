import java.util.Map;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.AppConfigurationEntry.LoginModuleControlFlag;
import javax.security.auth.login.Configuration;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooKeeper;

/**
 * A client of ZooKeeper's own library that has a JAAS section `Client`, so that it asks the server
 * for SASL. Prints what its watcher hears, and how its first request ends.
 */
public class JaasProgram {
    public static void main(String[] args) throws Exception {
        Configuration.setConfiguration(new Configuration() {
            @Override
            public AppConfigurationEntry[] getAppConfigurationEntry(String section) {
                if (!section.equals("Client")) return null;
                Map<String, String> user = Map.of("username", "bob", "password", "secret");
                String module = "org.apache.zookeeper.server.auth.DigestLoginModule";
                return new AppConfigurationEntry[] {
                    new AppConfigurationEntry(module, LoginModuleControlFlag.REQUIRED, user)
                };
            }
        });
        ZooKeeper client = new ZooKeeper(args[0], 10000, event -> System.out.println(event.getState()));
        // Long enough for several connections, if it does not give up.
        Thread.sleep(5000);
        try {
            client.exists("/", false);
            System.out.println("answered");
        } catch (KeeperException error) {
            System.out.println(error.code());
        }
        client.close();
    }
}
