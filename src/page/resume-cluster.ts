// Ends the pause of a restored or recovered cluster.
import { call } from './calls.ts'
import { confirm } from './elements.tsx'

/** Asks first, and returns false if the operator cancels. Throws CallError. */
export async function resumeCluster(): Promise<boolean> {
  const isSure = await confirm({
    title: 'Resume all handlers, activities, consumers, function queries and timers?',
    text: 'This cluster was restored. Resume only if the old cluster is stopped and this one may call outside services. Calls since the restore point can be repeated, and all overdue timers will fire.',
    action: 'Resume',
  })
  if (isSure) await call('v1/cluster/resume', { method: 'POST' })
  return isSure
}
