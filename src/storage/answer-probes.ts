// Shows other tabs that the owner of a log or session still runs. eviction.ts sends the probes.

/**
 * Answers the probes of the offer or session with this lock, until the returned function is called.
 * For an offer, a worker and its visible page both do this, because either may be busy for seconds.
 */
export function answerProbes(lock: string, mayAnswer = (): boolean => true): () => void {
  const channel = new BroadcastChannel(lock)
  // A probe is `false`. The other thread's answers arrive here too.
  channel.onmessage = ({ data }) => !data && mayAnswer() && channel.postMessage(true)
  return () => channel.close()
}
