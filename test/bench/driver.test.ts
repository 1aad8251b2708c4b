// The bench accepts a system's figures only if the system has stored exactly what it acknowledged.
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { type Bank, createDriver } from '../../bench/load/driver.ts'

const workload = { accounts: 8, compileMs: 5, durationMs: 5, unreadAfterMs: 10, samples: 3, inFlight: [1, 8] }

async function measureFakeBank(accounts = workload.accounts) {
  const balances = new Map<string, number>()
  const inFlight: string[] = []
  const seen = { mostPerAccount: 0, readModelError: 0, askedAtMs: 0, restMsMin: Number.POSITIVE_INFINITY }
  const bank: Bank = {
    open: async id => balances.set(id, 0),
    async deposit(id) {
      seen.restMsMin = Math.min(seen.restMsMin, performance.now() - seen.askedAtMs)
      inFlight.push(id)
      seen.mostPerAccount = Math.max(seen.mostPerAccount, inFlight.filter(other => other === id).length)
      await nextTurn()
      inFlight.splice(inFlight.indexOf(id), 1)
      balances.set(id, (balances.get(id) ?? 0) + 1)
    },
    storedBalance: async id => balances.get(id) ?? 0,
    async readModelTotals() {
      seen.askedAtMs = performance.now()
      const total = [...balances.values()].reduce((sum, balance) => sum + balance, 0)
      return [total, total + seen.readModelError]
    },
  }
  const driver = createDriver(bank, workload)
  return { driver, balances, seen, samples: await driver.measure({ accounts }) }
}

t.test('each load gets one figure, and each turn has new accounts', async t => {
  const { driver, samples, balances, seen } = await measureFakeBank()
  t.same(
    samples.map(({ inFlight }) => inFlight),
    [1, 8],
  )
  t.equal(balances.size, 24)
  t.ok(seen.mostPerAccount <= 1, 'no account has two deposits in flight')
  await t.resolves(driver.verify())
})

t.test(
  'a sample begins only when the last question no longer makes the read model count as read',
  async t => {
    const { seen } = await measureFakeBank()
    t.ok(seen.restMsMin >= workload.unreadAfterMs, `${seen.restMsMin} ms`)
  },
)

t.test('the callers share a hot account', async t => {
  const { driver, balances } = await measureFakeBank(1)
  t.equal(balances.size, 3)
  await t.resolves(driver.verify())
})

for (const [fault, difference] of Object.entries({ lost: -1, duplicated: 1 })) {
  t.test(`a ${fault} deposit fails the check`, async t => {
    const { driver, balances } = await measureFakeBank()
    const acknowledged = balances.get('acc-17') ?? 0
    balances.set('acc-17', acknowledged + difference)
    await t.rejects(driver.verify(), {
      message: `acc-17: ${acknowledged} deposits were acknowledged, but ${acknowledged + difference} are stored`,
    })
  })
}

t.test('one incomplete copy of the read model fails the check', async t => {
  const { driver, seen } = await measureFakeBank()
  seen.readModelError = -1
  await t.rejects(driver.verify(), /deposits were acknowledged, but a read model has/)
})
