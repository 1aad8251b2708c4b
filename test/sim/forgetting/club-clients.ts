// The clients of the club: they sign up, pay, ask for reviews and delete accounts, and report each outcome to the model.
import { within } from '../../../src/time/waiting.ts'
import type { Cluster, Run } from '../regrouping/cluster.ts'
import { nameOf } from './application.ts'
import { addressOf, type Plan } from './club.ts'
import type { Account, ClubModel } from './club-model.ts'

/** Repeats a call until it succeeds, also in the next cluster. */
type Call = <Result>(action: (node) => Promise<Result>) => Promise<Result>

/** The faults that have begun before a sign-up end well within this time. */
const signUpMsMax = 30_000

export function createClubClients({ world, dice, trace, violated }: Run, model: ClubModel, call: Call) {
  const { accounts } = model
  const numbers = { accounts: 0, payments: 0, reviews: 0 }
  /** No two sign-ups want one address at the same time, so the model knows who may hold it. */
  const wanted = new Set<string>()

  async function signUp(plan: Plan, earlier?: Account): Promise<void> {
    const email = earlier?.email ?? addressOf(numbers.accounts)
    const account = {
      id: `${plan}${numbers.accounts}`,
      plan,
      email,
      cents: dice.integer(1, 900),
      payments: [],
    }
    numbers.accounts += 1
    if (wanted.has(email)) return
    wanted.add(email)
    const { id, cents } = account
    const command = { type: 'SignedUp', data: { plan, email, cards: [{ name: nameOf(id), cents }] } }
    const check = model.signingUp(account)
    const outcome = await call(node => node.execute('account', id, command, { commandId: id }))
    trace.record(`${id} signs up with ${email}: ${outcome.type}`)
    check(outcome)
    wanted.delete(email)
  }

  async function pay(account: Account): Promise<void> {
    numbers.payments += 1
    const payment = `payment${numbers.payments}`
    const outcome = await call(node =>
      node
        .execute('account', account.id, { type: 'Paid', data: { payment } }, { commandId: payment })
        .catch(error => {
          if (account.deletion === undefined || !['AGGREGATE_ENDED', 'OUTCOME_REMOVED'].includes(error.code))
            throw error
        }),
    )
    if (outcome !== undefined) account.payments.push(payment)
  }

  async function askForReview(): Promise<void> {
    const ids = accounts.flatMap(({ id, plan }) => (plan === 'trial' ? [] : id)).slice(-3)
    numbers.reviews += 1
    const review = `review${numbers.reviews}`
    model.askingForReview(review, ids)
    const command = { type: 'ReviewWanted', data: { accounts: ids } }
    await call(node => node.execute('desk', review, command, { commandId: review }))
  }

  /** Makes one attempt. */
  async function deleteAccount(cluster: Cluster, account: Account): Promise<void> {
    const deleted = model.deleting(cluster, account)
    const answer = await cluster.attempt(node =>
      node.deleteAggregate('account', account.id, { timeoutMs: 4000 }),
    )
    trace.record(`deleting ${account.id}: ${JSON.stringify(answer?.result.waitsFor)}`)
    if (answer?.result.isDeleted === true) deleted()
  }

  return {
    found: () => signUp('founder'),
    /** Sends one command. Former customers often return with their address. */
    async act(): Promise<void> {
      const plan = dice.pick<Plan>(['member', 'patron', 'trial'])
      const former = accounts.filter(model.isFree)
      const actions = [
        () => signUp(plan),
        () => signUp(plan, former.length > 0 && dice.chance(0.7) ? former.at(-1) : dice.pick(accounts)),
        () => pay(dice.pick(accounts)),
        () => pay(accounts.findLast(one => one.plan === 'trial') ?? accounts[0]),
        askForReview,
      ]
      await dice.pick(actions)()
    },
    /** The caller starts no further fault, and no step of a rollout, until it ends. */
    async expectSignUp(): Promise<void> {
      const signedUp = signUp('member').then(() => true)
      if (!(await within(world.clock, signUpMsMax, signedUp)))
        violated(`6: nobody can sign up for ${signUpMsMax} ms after an erasure`)
    },
    deleteAccount,
    /** `directory` then fails, unless its rebuild has come first. */
    async reuseDeletedAddress(cluster: Cluster): Promise<void> {
      await signUp('trial')
      const trial = accounts.at(-1)
      while (trial.deletion !== 'done') await deleteAccount(cluster, trial)
      await signUp('member', trial)
    },
    /** Asks one node, whatever has just happened to it. */
    async inspect(cluster: Cluster, name: string): Promise<void> {
      const check = model.watchRevenue(name)
      const options = { after: 'now', timeoutMs: 2000 }
      const revenue = await cluster.attempt(node => node.query('revenue', 'all', {}, options), name)
      if (revenue !== undefined) check(revenue.result)
      model.checkDueRebuilds(name, (await cluster.attempt(node => node.queries.list(), name))?.result ?? [])
    },
  }
}
