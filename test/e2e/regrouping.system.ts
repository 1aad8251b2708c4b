// A busy application on three real nodes changes its groups and partitions twice.
import t from 'tap'
import { tellRegroupingStory } from './regrouping-story.ts'

t.setTimeout(900_000)

t.test('on Raft', { timeout: 900_000 }, t => tellRegroupingStory(t, () => []))
