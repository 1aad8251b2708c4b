// `check` replays the running runs of a workflow on a thread, and says which ones it could not replay.
import t from 'tap'
import { failuresOf, runBilling } from './billing.ts'
import { edited, type Files } from './shop.ts'

const trial: Files = {
  'aggregates/plan.js': `import { defineAggregate } from 'glyn-node'
    export default defineAggregate({ type: 'plan', emptyState: {}, events: ['Start', 'Sign', 'Pay'],
      subject: ({ type }, id) => (type === 'Sign' ? id : undefined), personal: { Sign: { name: () => '' } },
      handle: (_, { type }) => ({ type, data: type === 'Sign' ? { name: 'Ann' } : {} }), apply: state => state })`,
  'processes/trial.js': `import { defineWorkflow } from 'glyn-node'
    export default defineWorkflow({ name: 'trial', filter: { aggregateTypes: ['plan'] }, startOn: 'Start',
      async run(_, flow) {
        await flow.step('greet', () => {})
        await flow.waitFor('Sign', { timeout: '30d' })
        await flow.waitFor('Pay', { timeout: '30d' })
      } })`,
}
const afterGreeting = (code: string): Files =>
  edited(trial, ['processes', "await flow.waitFor('Sign'", `${code}; await flow.waitFor('Sign'`])
const aboutRuns = ({ findings }) =>
  findings.filter(({ name }) => name === 'trial').map(({ state, text }) => `${state}: ${text}`)

t.test('a function that loops or ends its thread fails the check', async t => {
  const { checkBackup } = await runBilling(t, trial, { a: ['Start'], b: ['Start'] })
  t.strictSame(aboutRuns(await checkBackup(trial)), ['ok: replayed 2 running runs: 2 of version 1'])
  for (const loop of ["while (flow.id === 'b');", "while (flow.id === 'b') await null"])
    t.match(failuresOf(await checkBackup(afterGreeting(loop), { stallMs: 3000 })), [
      /does not return within 3 s at run b \| Look for an endless loop/,
    ])
  t.match(aboutRuns(await checkBackup(afterGreeting("if (flow.id === 'a') process.exit(1)"))), [
    /^failed: it would stop 1 running run, for example a: /,
  ])
})

t.test('runs that cannot be decrypted are reported as not checked', async t => {
  const unread = 'skipped: 1 run whose steps could not be read or decrypted'
  const alone = await runBilling(t, trial, { signed: ['Start', 'a pause', 'Sign'] })
  t.strictSame(aboutRuns(await alone.checkBackup(trial)), [unread])

  const mixed = await runBilling(t, trial, { fresh: ['Start'], signed: ['Start', 'a pause', 'Sign'] })
  t.strictSame(aboutRuns(await mixed.checkBackup(trial)), [
    'ok: replayed 1 running run: 1 of version 1',
    unread,
  ])
})
