// The files of examples/fines work together on a node that has older events, and the commands of docs/build/changing-an-application.md do what the page says.
import t from 'tap'
import { eventually } from '../support/eventually.ts'
import { clientOf } from './support/client.ts'
import { check, follow } from './support/follow.ts'
import { createGuideProject } from './support/guide.ts'
import { stepsOf, stepsOutside } from './support/page.ts'

t.setTimeout(900_000)

t.test('docs/build/changing-an-application.md', async t => {
  const project = await createGuideProject(t)
  project.copy('examples/fines', '.')
  await check(t, project, 'node test/account.test.ts', { output: /^ℹ pass [1-9]/m })
  const server = await project.start('npx glyn-node dev')
  const node = clientOf(t, project)
  const happened = async (id: string, sequence: number, type: string, time: string): Promise<void> => {
    const [result] = await node.append([
      {
        aggregate: { type: 'account', id },
        expectedSequence: sequence - 1,
        commandId: `${id}-${sequence}`,
        timeMs: Date.parse(time),
        metadata: '{}',
        events: [{ type, version: 1, data: '{"cents":100}' }],
      },
    ])
    if (result?.type !== 'appended') throw new Error(JSON.stringify(result))
  }
  const owes = async (id: string): Promise<number> =>
    ((await node.loadAggregate('account', id)).state as { readonly owes: number }).owes

  await t.test(
    'an event counts under its former name, and each process manager takes its side of the cutover',
    async t => {
      await happened('old', 1, 'Fined', '2025-11-30')
      await happened('new', 1, 'Charged', '2025-12-01')
      await happened('desk', 1, 'FinedAndPaid', '2025-09-01')
      t.same((await node.loadAggregate('account', 'desk')).state, { owes: 0 }, 'one event charges and pays')
      t.equal(await owes('old'), 100)
      const timers = async (): Promise<string> =>
        (await node.status()).reactions
          .flatMap(({ name, timers }) => (timers > 0 ? `${name} ${timers}` : []))
          .join()
      await eventually(
        async () => (await timers()) === 'monthly-reminders 1,reminders 1',
        'each has its timer',
      )
      await happened('old', 2, 'Paid', '2025-12-02')
      await eventually(
        async () => (await timers()) === 'monthly-reminders 1',
        'the old process manager finishes what it began',
      )
    },
  )

  await t.test('the commands of the page, and a batch that is sent twice', async t => {
    const otherProjects = ['What a deleted file leaves behind', 'Split an aggregate']
    await follow(t, project, stepsOutside('docs/build/changing-an-application.md', ...otherProjects), {
      Correct: { after: async () => t.equal(await owes('ann'), 250) },
    })
    t.equal(await owes('cy'), 200)
    await follow(t, project, stepsOf('docs/build/changing-an-application.md#correct-many-events').slice(1))
    t.equal(await owes('cy'), 200, 'a second run corrects nothing twice')
    project.copy('examples/fines/payments.ndjson', 'payments.ndjson')
    const batch = 'npx glyn-node send-command --batch payments.ndjson'
    await check(t, project, `${batch} && ${batch}`)
    t.equal(await owes('ann'), 0, 'a charge, its correction, and one payment')
    t.equal(await owes('bob'), -1200)
  })

  await t.test('receipts go out for the missed payments, but not for earlier ones', async t => {
    await happened('early', 1, 'Paid', '2025-09-30')
    await happened('early', 2, 'Paid', '2025-10-01')
    const receipts = (): readonly string[] =>
      (server.output().match(/(?<=To )\w+(?=: thank you)/g) ?? []).sort()
    await eventually(() => receipts().length >= 4, 'all of them')
    t.same(receipts(), ['ann', 'bob', 'early', 'old'])
  })
  // A busy machine can cause a temporary problem.
  let problems: readonly string[] = []
  const isWell = async (): Promise<boolean> => {
    problems = (await node.status()).problems
    return problems.length === 0
  }
  await eventually(isWell, () => `no problems: ${problems.join('; ')}`, 120_000)
})
