// The services of a single up-to-date node without personal data, tracing or a global order, for tests that stub the rest.
import { backlogLimits } from '../../../src/readers/reactions/backlogs/backlog-limits.ts'
import { unguarded } from '../../../src/time/code-guard.ts'

export const plainEnvironment = {
  backlogs: { limits: backlogLimits, tailRows: 0 },
  codeGuard: unguarded,
  leadingNodes: () => 1,
  upcastRevisionOf: () => 0,
  definitionOf: () => undefined,
  whyUnread: () => undefined,
  whenReached: () => undefined,
  traceHandler: (_name, _event, call) => call(undefined),
  wasErased: () => false,
  reasons: {
    isPersonal: () => false,
    canKeep: () => true,
    keep: message => ({ message }),
    read: ({ message }) => message,
  },
}
