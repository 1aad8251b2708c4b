// Checks that the archive is undamaged, and that events which were offloaded to it can be read.
import type { Finding } from '../promise.ts'
import type { StatusSources } from '../status-sources.ts'

/** What rests in the archive only has to be whole there, and within reach. */
export function ofOldEvents({ running }: StatusSources): Finding[] {
  return running.flatMap(({ peerId, name, archive }): Finding[] => {
    if (archive === undefined || archive === null) return []
    const { location, damage = null, left } = archive
    const damaged: Finding[] =
      damage === null
        ? []
        : [
            {
              id: `${peerId}/damage`,
              what: `node ${name} has found the archive ${location} damaged`,
              because: damage,
              todo: 'the member that copies writes it again when it reads it back, if a node still has that history; otherwise restore the file from a copy of the archive. No old events leave a node that are not whole there',
            },
          ]
    const away: Finding[] =
      left === undefined || left.problem === null
        ? []
        : [
            {
              id: `${peerId}/away`,
              what: `old events that node ${name} has left to the archive ${location} cannot be read`,
              because: left.problem,
              todo: 'cure that: whoever needs them waits, and everything else goes on',
            },
          ]
    const held: Finding[] =
      left === undefined || left.heldUpBy === null
        ? []
        : [
            {
              id: `${peerId}/held`,
              what: `old events stay on node ${name}: ${left.heldUpBy}`,
              todo: null,
              tone: 'note',
            },
          ]
    return [...damaged, ...away, ...held]
  })
}
