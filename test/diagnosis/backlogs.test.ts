// When `status` names the owner of a backlog that is being worked off.
import t from 'tap'
import { secondsBehindMax } from '../../src/api/readers/reader-health.ts'
import { findBacklog } from '../../src/diagnosis/health/backlogs.ts'

const backlogs = [{ kind: 'instance', id: 'main', events: 5000, event: 'ledger/main/9', waitsFor: 'call' }]
const findAt = (lagSeconds: number) =>
  findBacklog({ kind: 'process', name: 'audit', state: 'running', lag: 5000, lagSeconds, backlogs })

t.test('a busy instance is named once its process manager is far behind', async t => {
  t.equal(findAt(secondsBehindMax), undefined)
  const finding = findAt(secondsBehindMax + 1)
  t.match(finding.what, /instance main has a backlog of 5,?000 events.*other instances continue/)
  t.equal(finding.tone, undefined, 'it is a problem')
})
