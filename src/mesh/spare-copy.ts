// Decides whom a node forwards a gossip message to. The peers that have it from its author need one spare copy, in case that
// link has failed unnoticed. They form a ring by peer id, in which each sends the spare copy to the next.

export interface Forwarding {
  /** The subscribers that get no ordinary copy. All others are served as gossipsub would serve them. */
  readonly skipped: readonly string[]
  /** One of `skipped`. */
  readonly spare: string | undefined
}

export function planForwarding(
  self: string,
  subscribers: readonly string[],
  isSentTo: (peerId: string) => boolean,
): Forwarding {
  const skipped = subscribers.filter(isSentTo).sort()
  return {
    skipped,
    spare: isSentTo(self) ? (skipped.find(peerId => peerId > self) ?? skipped[0]) : undefined,
  }
}
