const WORK = `tabkeeper work MODULE [OPTION]...

  Runs tasks in child processes. MODULE calls serveTasks, as it does in a Web Worker. On SIGTERM
  or SIGINT, running tasks return to their queues. Times may have a unit: 60s, 2min.

  --link LINK      a member's or a guest's link. Prefer TABKEEPER_LINK in the environment, because
                   other users of this machine can see arguments
  --slots N        how many tasks of each queue run concurrently; default: one per core, within
                   the CPU quota of a container
  --device NAME    the name under which other devices see this one; default: the host name

 With a member's link:
  --queue NAME     a queue to work on, which is required; may be given several times, or with commas
  --data DIR       the directory of the log and the files; default: tabkeeper-data
  --always-on      get the second copy of each file, for devices that are never on together
  --grace SECONDS  how long running tasks may continue after a signal; default 0
  --session-timeout SECONDS
                   how long tasks continue without a connection; default 10
  --tree-bytes N   refuse new data and tasks once the tree takes this much memory; default 750MB
`

const GATEWAY = `tabkeeper gateway --listen HOST:PORT --data DIR [OPTION]...

  A replica with a log of its own, for any ZooKeeper client. Alone it is an ensemble of one; with
  --ensemble it joins the pages that have opened that name with that secret.

  --listen HOST:PORT     where ZooKeeper clients connect; port 0 takes any that is free
  --data DIR             the directory of the log
  --super USER:HASH      the user that passes every ACL check; the hash as in a digest ACL
  --enforce-quota        refuse what exceeds a quota; only for a gateway alone
  --tree-bytes N         refuse new data and tasks once the tree takes this much memory;
                         default 750MB

 With pages:
  --ensemble NAME        the name that pages give to Keeper.open
  --signal URL           a signaling server, ws: or wss:; may be given several times
  --secret SECRET        the ensemble's password; or TABKEEPER_SECRET in the environment
  --secret-bytes BASE64  a secret of 16 to 64 bytes instead; or TABKEEPER_SECRET_BYTES
  --create always        create the ensemble if DIR is empty. Without this option, the gateway
                         waits until a member answers
  --ice URL              stun:HOST, or turn:USER:PASSWORD@HOST; may be given several times; needs
                         the package node-datachannel
  --voters N             how many replicas vote while this one leads: 1, 3 (default) or 5
`

const PROXY = `tabkeeper proxy --listen HOST:PORT --zookeeper HOST:PORT,... [OPTION]...

  Connects pages with a ZooKeeper ensemble: WebSocket on one side, ZooKeeper's port on the other.
  It needs --origin or --token. Sizes may have a unit: 2MiB.

  --listen HOST:PORT             where pages connect
  --zookeeper HOST:PORT,...      the ZooKeeper servers
  --origin ORIGIN                whose pages may connect; may be given several times, or with
                                 commas; '*' admits the pages of every site
  --token TOKEN                  pages must know it
  --connections-per-address N    the most connections from one address; default 1000
  --address-header NAME          the header in which a proxy before this one writes the visitor's
                                 address, such as x-real-ip; of a list, the last one counts
  --frame-bytes N                the most bytes of one message; default 2 MiB
  --bytes-per-second N           the most per connection and direction; default: no limit
`

const SIGNAL = `tabkeeper signal --listen HOST:PORT [OPTION]...

  Introduces pages of different browsers to each other, and decides which page may create an
  ensemble. Without --keep, --data or --first-start, none may for the first 30 s.

  Every option can be an environment variable instead: --keep-bytes is TABKEEPER_KEEP_BYTES.
  Sizes and times may have a unit: 10GB, 512MiB, 30s.
  GET /health and GET /metrics report the server's state, also under --path.

  --listen HOST:PORT             where pages connect; default: 0.0.0.0 and the variable PORT
  --path PATH                    accept connections only at this path, such as /signal
  --origin ORIGIN                whose pages may connect; may be given several times, or with
                                 commas; default: all
  --token TOKEN                  pages must know it
  --address-header NAME          the header in which a proxy before this server writes the
                                 visitor's address, such as x-real-ip; of a list, the last counts
  --keep STORE                   a directory, or a postgres:// URL for several processes. Keeps the
                                 data of all ensembles that have a secret, sealed by their pages, so
                                 that each device can write without the others. Run
                                 \`tabkeeper init STORE\` once before
  --keep-direct URL              the same database without its pooler, for LISTEN; several
                                 processes need it if --keep is a pooler in transaction mode
  --data DIR                     only records which ensembles exist, which --keep does, too
  --first-start                  no ensemble exists yet: initializes --keep, and needs no pause
  --open-timeout MS              how long to wait for a locked folder or an absent database;
                                 default 30000

 Direct links between devices:
  --stun [HOST:]PORT             answers STUN at this UDP port, usually 3478, and tells the pages
  --ice URL                      another server for the pages: stun:HOST, turn:HOST, or
                                 turn:USER:PASSWORD@HOST; may be given several times
  --turn-secret SECRET           coturn's static-auth-secret: pages get credentials for 24 hours
  --turn-public                  allows TURN without --token, so that anyone can use the relay
  --turn-credentials-per-minute N
                                 for one address; default 60

 Limits:
  --keep-bytes N                 the most that is kept in all; default 10 GiB
  --keep-bytes-per-ensemble N    the most that is kept of one ensemble; default 256 MiB
  --keep-days N                  deletes ensembles that no page has visited for N days; their
                                 devices can write only after a recovery then. Default: never
  --connections-max N            default 10000
  --connections-per-address N    default 1000
  --messages-per-second N        signals of one connection; default 100
  --signal-bytes-per-second N    their bytes; default 1 MiB
  --message-bytes-max N          the largest signal; default 64 KiB
  --unsent-bytes-max N           signals that may wait for one connection; default 4 MiB
  --link-bytes-per-second N      for members that find no direct way to each other, this server
                                 carries their link, encrypted: the most that one of them may send;
                                 default 4 MiB; 0: it carries none
  --log-bytes-per-second N       what one page may write to a log or read; default 4 MiB
  --topics-per-connection N      default 64
  --subscribers-per-topic N      default 10000
  --open-topics-max N            topics with a subscriber; default 100000
  --heartbeat MS                 how often connections are pinged; default 30000
  --founding-topics-max N        ensembles that are remembered; default 10 million, or 100000
                                 without --keep and --data
  --founding-keep MS             for how long after their last report; default 7 days
  --founding-lease MS            how long a page has to create one; default 10000
  --founding-youth MS            the pause after a start without records; default 30000
`

const STORE = `  STORE is what \`tabkeeper signal\` gets as --keep; default: the variable TABKEEPER_KEEP.
`
const DATA = `  --data DIR         the server's --data, if it has one and is not running
`
const FILTERS = `${STORE}  The server may be running; for a folder, on the same machine.

  --ensemble NAME    the logs of the ensembles with this name
  --owner OWNER      the logs of this owner, as \`authorize\` has returned it
  --id ID            the log with this id
${DATA}`

const INIT = `tabkeeper init STORE

  Prepares a folder or a database for a signaling server, once. The server refuses a store that was
  not initialized, because its disk may be missing. In a folder that has other entries, or that
  other users can read, the store goes into the subfolder tabkeeper-kept.

${STORE}`

const LIST = `tabkeeper list STORE [OPTION]...

  Prints a line of JSON for each log: its id, route, owner, size in bytes and last write.

${FILTERS}`

const DELETE = `tabkeeper delete STORE --ensemble NAME | --owner OWNER | --id ID

  Deletes the logs that \`tabkeeper list\` prints with the same options, and removes them from the
  disk. Exits with 1 if there is none.

${FILTERS}`

const BACKUP = `tabkeeper backup STORE TARGET

  Copies a consistent snapshot into TARGET, an unused folder or database that a server can start from.

${STORE}  The server may be running; for a folder, on the same machine.

${DATA}`

const SHELL = `tabkeeper shell [--server HOST:PORT] [--timeout MS] [COMMAND [ARGUMENT]...]

  Talks to a gateway or a ZooKeeper server. Without a command it reads lines; "help" lists what it
  understands.

  -s, --server HOST:PORT    default 127.0.0.1:2181
  --timeout MS              the session timeout; default 30000
`

const COMMANDS: ReadonlyMap<string, string> = new Map([
  ['gateway', GATEWAY],
  ['proxy', PROXY],
  ['signal', SIGNAL],
  ['init', INIT],
  ['list', LIST],
  ['delete', DELETE],
  ['backup', BACKUP],
  ['work', WORK],
  ['shell', SHELL],
])

const ALL = `usage: tabkeeper <command> [OPTION]...

  work       runs the tasks of a group of devices, without a browser
  gateway    a replica for ZooKeeper clients, alone or together with pages
  proxy      lets pages use ZooKeeper servers
  signal     introduces pages of different browsers to each other
  init       prepares the store of a signaling server
  list       lists the logs in such a store
  delete     deletes some of them
  backup     copies the store while the server runs
  shell      looks into a gateway or a ZooKeeper server, and changes things there

  tabkeeper <command> --help describes one of them; tabkeeper --version prints the version
`

/**
 * Returns the text of `tabkeeper <command> --help`. Without a command, or with an unknown one, it
 * returns the list of commands.
 */
export function usage(command?: string): string {
  const one = COMMANDS.get(command ?? '')
  return one === undefined ? ALL : `usage: ${one}`
}
