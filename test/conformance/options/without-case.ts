// The options in the API report that have no case, and why. Each is listed by the type that
// declares it, or by its call. There are no wildcards, so that every new option needs a decision.

interface Reason {
  readonly reason: string
  /** The options of each type or call, separated by white space. */
  readonly options: Readonly<Record<string, string>>
}

export const WITHOUT_CASE: readonly Reason[] = [
  {
    reason: 'Guests and channels need a network or a relay, which the in-memory build lacks.',
    options: {
      ServeGuestsOptions: 'check resultBytesMax speculative signal',
      WorkForOptions: 'slots keepAwake device signaling signal onNotice',
      GuestTerms: 'queue tasks name expires slots timeout labels',
      PostOptions: 'to',
    },
  },
  {
    reason: 'These open, join or secure a real ensemble. The cases assemble their keepers in memory.',
    options: {
      KeeperOpenOptions: `ensemble server host role device sessionTimeout voters handoverAfterHidden keepVote create
        persist signal onNotice onProgress offline onCopy signaling secret iceServers iceTransportPolicy worker preload
        sharesTree treeBytesMax`,
      GroupOptions: 'name onInvitation reopen',
      InvitationOptions: 'page role server includeToken',
      ChangeSecretOptions: 'secret signal',
      'Keeper.recover': 'force',
      'Keeper.forget': 'force',
      'Keeper.addKey': 'signal',
    },
  },
  {
    reason: 'These belong to servers and Node processes, which need sockets, disks and real time.',
    options: {
      SignalLimits: `connectionsPerAddress connectionsMax messagesPerSecond signalBytesPerSecond messageBytesMax
        unsentBytesMax linkBytesPerSecond logBytesPerSecond topicsPerConnection openTopicsMax subscribersPerTopic
        keepBytes keepBytesPerEnsemble keepDays turnCredentialsPerMinute`,
      SignalOptions: `path origins token authorize addressOf stun ice turnSecret turnPublic heartbeat data keep
        keepDirect firstStart openTimeout notice founding`,
      'SignalServer.start': 'listen',
      SignalWorkerOptions: 'authorize ice',
      GrantTerms: 'youth lease keep topicsMax',
      IceServer: 'urls username credential',
      Address: 'host port',
      GatewayOptions: 'listen data superDigest enforceQuota ensemble abort notice treeBytesMax',
      EnsembleOptions: 'name secret signal create iceServers voters',
      ProxyOptions:
        'listen zookeeper origins token connectionsPerAddress addressOf frameBytesMax bytesPerSecond notice',
      ConnectOptions: 'timeout',
      TcpPipeTerms: 'packetBytesMax peer',
      NodeHostOptions: 'data alwaysOn webRtc',
      ProcessOptions: 'execArgv',
      pathOf: 'signal',
      tempPath: 'signal extension',
    },
  },
  {
    reason: 'The hooks and the inspector need React or a DOM, and the in-memory build lacks the stores.',
    options: {
      ProviderProps: 'children throwOnError',
      KeeperProviderProps: 'keeper invitation group',
      FormatOptions: 'as',
      LeadershipOptions: 'id',
      MembershipOptions: 'id',
      JobStoreOptions: 'results',
      tasksStore: 'query',
      useChannel: 'onMessage',
      useMembership: 'data',
      useOthers: 'value',
      useTasks: 'query',
      useValue: 'initial',
      InspectorOptions: 'view readOnly nameOf',
    },
  },
  {
    reason: 'A scheduled task has no `after`, `sync` waits for all paths, and `argument` only words an error.',
    options: { 'TaskQueue.schedule': 'options.onDepFail', 'Keeper.sync': 'path', toJson: 'argument' },
  },
]
