// Closed heads for tests of a feed without stamps: readers merge whatever has arrived.
import type { ClosedHeads } from '../../src/pubsub/closed-heads.ts'
import type { Feed } from '../../src/pubsub/feed.ts'

export const openHeads = (feed: Pick<Feed, 'heads' | 'onAdvance'>): ClosedHeads => ({
  heads: () => feed.heads(),
  request() {},
  anticipate() {},
  onAdvance: listener => feed.onAdvance(listener),
  leftOut: () => [],
})
