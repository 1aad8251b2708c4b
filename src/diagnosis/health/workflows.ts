// Reports the runs of a workflow that need an operator or other code.
import type { Finding } from '../../api/status/health-check.ts'
import { counted } from '../../core/text/counted.ts'
import { asOperand } from '../../machine/shell-syntax.ts'
import { endCommand, type RunGroup } from '../../readers/process/workflow/workflow-status.ts'
import type { StatusSources } from '../status-sources.ts'

export function findRunProblems({ name, workflow = {} }: StatusSources['reactions'][number]): Finding[] {
  const { waitsForLevel, stopped, failing, unerased, overdue } = workflow
  const subject = { kind: 'process', name, hasFailures: false }
  const runsOf = ({ count, run }: RunGroup, one: string, several: string): string =>
    count === 1
      ? `run ${run} of workflow ${name} ${one}`
      : `${counted(count, 'run')} of workflow ${name} ${several}, for example ${run}`
  const retry = ({ run }: RunGroup): string => `glyn-node processes retry ${name} ${asOperand(run)}`
  const findings: (Finding | undefined | false)[] = [
    waitsForLevel !== undefined && {
      id: `workflow ${name} level`,
      what: `workflow ${name} waits for level ${waitsForLevel}, which the cluster reaches an hour after its last member was upgraded. It misses no event meanwhile`,
      todo: null,
      tone: 'harmless-note',
    },
    stopped && {
      id: `workflow ${name} stopped`,
      what: runsOf(stopped, 'is stopped', 'are stopped'),
      because: stopped.reason,
      todo: `deploy corrected code or roll back, and stopped runs continue automatically. To try this one again now: ${retry(stopped)}. To give it up: ${endCommand(name, stopped.run)}`,
    },
    failing && {
      id: `workflow ${name} failing`,
      what: runsOf(failing, 'has a failing step', 'have a failing step'),
      because: failing.reason,
      todo: `fix the cause; it is retried automatically, or at once with ${retry(failing)}`,
    },
    unerased && {
      id: `workflow ${name} unerased`,
      what: runsOf(unerased, 'holds the data of a forgotten person', 'hold the data of forgotten people'),
      todo: `a run loses the data when it ends. To end this one now: ${endCommand(name, unerased.run)}`,
      tone: 'action-note',
    },
    overdue && {
      id: `workflow ${name} overdue`,
      what: `the occurrence of workflow ${name} for ${overdue.dueAt} waits for the end of run ${overdue.run}`,
      todo: `if that run should not continue: ${endCommand(name, overdue.run)}`,
      tone: 'action-note',
    },
  ]
  return findings.flatMap(finding => (finding ? { ...finding, subject } : []))
}
