// Shows other tabs that the owner of an offered log still runs. eviction.ts sends the probes.

/**
 * Answers the probes of the offer with this name, until the returned function is called. A worker
 * and its visible page both do this, because either thread may be busy for seconds.
 */
export function answerProbes(offer: string, mayAnswer = (): boolean => true): () => void {
  const channel = new BroadcastChannel(offer)
  // A probe is `false`. The other thread's answers arrive here too.
  channel.onmessage = ({ data }) => !data && mayAnswer() && channel.postMessage(true)
  return () => channel.close()
}
