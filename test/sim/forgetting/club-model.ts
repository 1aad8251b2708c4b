// Knows what the club's read models must keep, and what they must lose. Violations are numbered as in `guarantees.ts`.

import type { Cluster, Run } from '../regrouping/cluster.ts'
import { nameOf, standIn } from './application.ts'
import type { Plan } from './club.ts'
import type { Guarantees } from './guarantees.ts'

export interface Account {
  readonly id: string
  readonly plan: Plan
  readonly email: string
  readonly cents: number
  readonly payments: string[]
  deletion?: 'asked' | 'done'
}

export type ClubModel = ReturnType<typeof createClubModel>

const stepType = 'glyn.process.activity.review'
const erasedAddress = /^[0-9a-f]{32}@erased\.invalid$/

export function createClubModel({ world, violated }: Run, guarantees: Guarantees, counts) {
  const { expect } = guarantees
  const accounts: Account[] = []
  /** The accounts of each review. */
  const reviews = new Map<string, readonly string[]>()
  /** The reviews whose result was committed before `forget` was called for one of their people. */
  const recorded = new Set<string>()
  /** By node, the deleted accounts whose payments only its `revenue` still has. */
  const kept = new Map<string, Set<Account>>()
  /** Whether the read models of this cluster may have handled events that are deleted now. */
  let mayHaveLost = false

  const keptBy = (node: string) => kept.getOrInsertComputed(node, () => new Set())
  const mayBeFree = ({ id, deletion }: Account): boolean => deletion !== undefined || guarantees.isAsked(id)
  const isFree = ({ id, deletion }: Account): boolean => deletion === 'done' || guarantees.isForgotten(id)
  const nameNow = (id: string): string => (guarantees.isForgotten(id) ? standIn : nameOf(id))

  /** Call it before the question, because later payments need not be in the answer. */
  function watchRevenue(node: string) {
    const due = accounts.map(account => ({ account, payments: [...account.payments] }))
    const own = new Set(keptBy(node))
    return ({ payments: found }: { readonly payments: readonly string[] }): void => {
      expect(`2: the number of payments in revenue of ${node}`, found.length, new Set(found).size)
      for (const { account, payments } of due) {
        const lost = payments.filter(payment => !found.includes(payment))
        if (lost.length > 0 && (account.deletion === undefined || own.has(account)))
          violated(`2: revenue of ${node} has lost ${lost} of ${account.id}`)
      }
      counts.keptAmounts += own.size
    }
  }

  function checkDirectory(node: string, rows): void {
    const found = rows.map(({ id, email, cards }) => [
      id,
      [email.replace(erasedAddress, 'erased'), JSON.parse(cards)],
    ])
    const wanted = accounts
      .filter(({ deletion }) => deletion === undefined)
      .map(({ id, email, cents }) => [
        id,
        [guarantees.isForgotten(id) ? 'erased' : email, [{ name: nameNow(id), cents }]],
      ])
    expect(`2: directory of ${node}`, Object.fromEntries(found), Object.fromEntries(wanted))
  }

  const reviewsOf = async (cluster: Cluster, id: string): Promise<string[]> =>
    (await cluster.call(node => node.loadEvents('account', id))).flatMap(({ data }) => data.review ?? [])

  return {
    accounts,
    isFree,
    watchRevenue,
    /** Call it before the command. Returns the check of its outcome. */
    signingUp(account: Account) {
      const others = accounts.filter(({ email }) => email === account.email)
      const wasFree = others.every(isFree)
      return (outcome): void => {
        const holder = others.find(one => !mayBeFree(one))
        if (outcome.type === 'accepted') {
          if (holder !== undefined) violated(`6: ${account.id} has taken the address of ${holder.id}`)
          accounts.push(account)
          guarantees.addTrace(account.id, 'account', account.id)
          counts.reusedAddresses += Math.sign(others.length)
        } else if (wasFree) violated(`6: ${account.id} is refused a free address: ${outcome.message}`)
      }
    },
    /** Call it before each attempt. A deletion waits only for the nodes that are members meanwhile. */
    deleting(cluster: Cluster, account: Account) {
      const isFirst = account.deletion === undefined
      const runs = cluster.names.map(name => ({ name, node: world.machines.get(name)?.node }))
      account.deletion = 'asked'
      mayHaveLost = true
      return (): void => {
        account.deletion = 'done'
        counts.deleted += 1
        for (const { name, node } of isFirst ? runs : [])
          if (node !== undefined && world.machines.get(name)?.node === node) keptBy(name).add(account)
      }
    },
    regrouped(): void {
      mayHaveLost = accounts.some(({ deletion }) => deletion === 'asked')
    },
    /** An operator has accepted the loss. */
    rebuilt: (node: string) => keptBy(node).clear(),
    checkDueRebuilds(node: string, statuses): void {
      for (const { name, dueRebuild: { obstacle, notBefore } = {} } of statuses) {
        if (notBefore !== undefined) violated(`5: the rebuild of ${name} on ${node} rests until ${notBefore}`)
        if (obstacle !== undefined && !(name === 'revenue' && mayHaveLost))
          violated(`5: ${name} of ${node} waits for an operator, because ${obstacle}`)
      }
    },
    askingForReview(review: string, ids: readonly string[]): void {
      reviews.set(review, ids)
      for (const id of ids) guarantees.addTrace(id, stepType, `desk/${review}`)
    },
    async beforeForgetting(cluster: Cluster, person: string): Promise<void> {
      for (const [review, ids] of reviews) {
        if (!ids.includes(person) || recorded.has(review)) continue
        const steps = await cluster.call(node => node.loadEvents(stepType, `desk/${review}`))
        if (steps.length > 0) recorded.add(review)
      }
    },
    reviewing(review: string): void {
      if (recorded.has(review))
        violated(`3: the call for ${review} is repeated, although its result was recorded`)
    },
    async findUnfinished(cluster: Cluster): Promise<string | undefined> {
      for (const [review, ids] of reviews)
        for (const id of ids)
          if (!(await reviewsOf(cluster, id)).includes(review)) return `3: ${review} never reaches ${id}`
      for (const name of cluster.names) {
        const statuses = await cluster.call(node => node.queries.list(), name)
        const open = statuses.find(
          ({ state, dueRebuild }) => state !== 'running' || (dueRebuild && dueRebuild.obstacle === undefined),
        )
        if (open !== undefined) return `5: ${open.name} of ${name} stays ${JSON.stringify(open)}`
      }
      return undefined
    },
    async checkEffects(cluster: Cluster): Promise<void> {
      for (const id of new Set([...reviews.values()].flat())) {
        const found = await reviewsOf(cluster, id)
        expect(`3: the list of reviews of ${id}`, found, [...new Set(found)])
      }
      const patrons = accounts.flatMap(({ id, plan }) => (plan === 'patron' ? [[id, nameNow(id)]] : []))
      for (const name of cluster.names) {
        const ask = (query: string) =>
          cluster.call(node => node.query(query, 'all', {}, { after: 'now' }), name)
        checkDirectory(name, await ask('directory'))
        const revenue = await ask('revenue')
        watchRevenue(name)(revenue)
        const found = revenue.patrons.map(({ id, name: own }) => [id, own])
        expect(`2: the patrons of ${name}`, Object.fromEntries(found), Object.fromEntries(patrons))
      }
    },
  }
}
