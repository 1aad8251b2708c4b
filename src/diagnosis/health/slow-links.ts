// Notes the links on which data queues up. A slow link delays readers and replicas, but nothing is broken.

import { describeSlowLink, slowLinkAdvice } from '../../api/readers/reader-health.ts'
import type { Finding } from '../../api/status/health-check.ts'
import type { StatusSources } from '../status-sources.ts'

export const noteSlowLinks = ({ self, slowLinks }: StatusSources): Finding[] =>
  slowLinks.map(link => ({
    // Both ends report the link under the same id.
    id: link.direction === 'from' ? `${link.peerId} slow to ${self}` : `${self} slow to ${link.peerId}`,
    what: describeSlowLink(link),
    todo: slowLinkAdvice,
    tone: 'harmless-note',
  }))
