// Checks that the archive is undamaged, and that events which were offloaded to it can be read.
import type { Finding } from '../../../api/status/health-check.ts'
import { quoted } from '../../../machine/shell-syntax.ts'
import type { ArchiveHealthSources } from './health-sources.ts'

/** Offloaded events must be intact in the archive, and reachable. */
export function checkOffloadedEvents({ running }: ArchiveHealthSources): Finding[] {
  return running.flatMap(({ peerId, name, archive }): Finding[] => {
    if (archive === undefined || archive === null) return []
    const { location, damage = null, left } = archive
    const offloadLocation = left?.location ?? location
    const damaged: Finding[] =
      damage === null
        ? []
        : [
            {
              id: `${peerId}/damage`,
              what: `node ${name} has found damage in the archive ${location}`,
              because: damage,
              todo: 'the writer repairs it if a node still has those events. Otherwise put the object back from a copy of the archive, and run glyn-node archive repair. Until then, glyn-node restore recovers everything except the damaged range, and no event is offloaded to a damaged object',
            },
          ]
    const unreadable: Finding[] =
      left === undefined || left.problem === null
        ? []
        : [
            {
              id: `${peerId}/away`,
              what: `old events that node ${name} has offloaded to the archive ${offloadLocation} cannot be read`,
              because: left.problem,
              todo:
                offloadLocation === location
                  ? 'fix the archive. Readers that need these events wait, and everything else continues'
                  : `start the node with --archive ${quoted(offloadLocation)}, or replace the contents of ${location} with a copy of that archive`,
            },
          ]
    const blocked: Finding[] =
      left === undefined || left.heldUpBy === null
        ? []
        : [
            {
              id: `${peerId}/held`,
              what: `old events stay on node ${name}: ${left.heldUpBy}`,
              todo: null,
              tone: 'harmless-note',
            },
          ]
    return [...damaged, ...unreadable, ...blocked]
  })
}
