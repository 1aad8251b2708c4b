// A seeded user of a page with three components, on a bad network. It throws if the hooks break one of their rules:
// "order" (edits take effect in order), "once" (a second click does not act twice) or "user" (users share nothing).
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { seededRandom } from '../../../src/testing/simulator/world/seeded-random.ts'
import { add } from '../users-node.ts'
import { openPage } from './virtual-page.ts'

const steps = 50

export async function runModel({ node, url, signIn }, bundle: string, seed: number) {
  const random = seededRandom(seed)
  const pick = list => list[Math.floor(random() * list.length)]
  const check = (rule: string, holds: unknown, text: string) =>
    assert.ok(holds, `${rule}: ${text} (SEED=${seed})`)
  const org = randomUUID()
  const jwts = { ann: await signIn({ sub: 'ann', org }), bob: await signIn({ sub: 'bob', org }) }
  let user = 'ann'
  /** Without `resetUser`, the client learns of a change only when it calls `jwt`. */
  let knownUser = user
  function jwt() {
    knownUser = user
    return jwts[user]
  }
  const page = openPage(bundle, { url, jwt, seed })
  const components = ['a', 'a', 'b'].map(name => {
    const [id, answers] = [`${org}/${name}`, page.useAnswer(() => ({ org, id: name }), true)]
    const hook = page.useCommand(id)
    return { id, answers, hook, unsubscribe: hook.subscribe(() => {}), lastBy: 1, users: new Set() }
  })
  const clicks = []
  const calls = []
  // A click ends with its first attempt, because the automatic retries hold back no later command.
  const { execute } = page.client
  page.client.execute = (...args) =>
    execute(...args).finally(() => {
      clicks[args[3]._click].clicksAtEnd ??= clicks.length
    })

  function send(component, by: number) {
    const { isOutcomeUnknown, isPending } = component.hook.state()
    const showsUnknown = isOutcomeUnknown && user === knownUser
    const previous = page.commands.findLast(({ click }) => clicks[click].component === component)
    const click = { component, user, by, showsUnknown, unknown: showsUnknown && !isPending && previous }
    const number = clicks.push(click) - 1
    component.lastBy = by
    component.users.add(user)
    const sending = component.hook.send(add(by), { _click: number, timeoutMs: 4000 })
    calls.push(
      sending.then(outcome =>
        Object.assign(click, { outcome, clicksAtEnd: click.clicksAtEnd ?? clicks.length }),
      ),
    )
  }

  const networks = [
    () => ({}),
    () => ({ lose: 'request' }),
    () => ({ lose: 'response', delayMs: 900 }),
    () => ({ delayMs: 9000 * random() }),
    () => ({ lose: pick(['request', 'response', undefined]), delayMs: 1000 * random() }),
  ]
  const actions = {
    edit: component => send(component, (clicks.length + 1) / 100),
    sendRejected: component => send(component, 2000 + clicks.length),
    clickAgain: component => send(component, component.lastBy),
    type(component) {
      for (let key = 0; key < 3; key += 1) actions.edit(component)
      if (random() < 0.3) actions.changeUser()
    },
    async tryAgainAfterOutage(component) {
      page.faultOf = pick(networks.slice(1, 3))
      actions.edit(component)
      do await page.advance(500)
      while (component.hook.state().isPending)
      page.faultOf = networks[0]
      if (random() < 0.5) actions.edit(pick(components))
      actions.clickAgain(component)
    },
    retry: ({ hook }) => calls.push(hook.retry()),
    reset: ({ hook }) => hook.reset(),
    hideOrShow(component) {
      component.unsubscribe?.()
      component.unsubscribe = component.unsubscribe ? undefined : component.hook.subscribe(() => {})
      component.answers[component.unsubscribe ? 'render' : 'hide']()
    },
    changeNetwork() {
      page.faultOf = pick(networks)
    },
    changeUser() {
      user = pick(['ann', 'ann', 'bob', 'bob', 'signed out'])
      if (random() < 0.5) return
      knownUser = user
      page.client.resetUser()
      for (const { users } of components) users.clear()
    },
  }
  const { edit, clickAgain, changeNetwork } = actions
  const weighted = [...Object.values(actions), edit, clickAgain, changeNetwork]

  function checkShown({ hook, answers, users }) {
    const state = hook.state()
    check(
      'user',
      users.has(knownUser) || !Object.values(state).some(Boolean),
      "a hook has another user's state",
    )
    const rejected = page.commands.find(({ commandId }) => commandId === state.rejection?.commandId)
    check('user', (rejected?.user ?? knownUser) === knownUser, "a hook shows another user's rejection")
    check(
      'user',
      (answers.state.answer?.user ?? knownUser) === knownUser,
      "a hook shows another user's answer",
    )
  }

  function checkRequest(request, index: number) {
    const click = clicks[request.click]
    check('user', request.user === click.user, 'a command was sent as another user')
    const earlier = page.commands.slice(0, index).filter(({ id }) => id === request.id)
    const first = earlier.find(({ commandId }) => commandId === request.commandId)
    check('once', request.data.by === click.by, 'a different command has resent an earlier one')
    check('once', !first || request.retry, 'a retry is not marked')
    if (earlier.some(other => other.click === request.click)) return
    check(
      'order',
      earlier.every(other => other.click < request.click),
      'a command has overtaken another',
    )
    const isGivenUp = other =>
      other.click < request.click && clicks[other.click].user === click.user && !clicks[other.click].outcome
    const wasBehind = other => request.click < clicks[other.click].clicksAtEnd
    check('order', !earlier.filter(isGivenUp).some(wasBehind), 'a command has followed an unknown outcome')
    const latestId = earlier.at(-1)?.commandId
    if (first)
      check('once', click.showsUnknown && latestId === request.commandId, 'a new command has an old id')
    else if (click.unknown && click.unknown.commandId === latestId)
      check('once', click.unknown.data.by !== click.by, 'a second click has a new id')
  }

  async function checkStored(id: string) {
    const events = await node.loadEvents('counter', id)
    const requestOf = event => page.commands.find(({ commandId }) => event.commandId.endsWith(commandId))
    const stored = events.map(event => requestOf(event).click)
    for (const [index, number] of stored.entries()) {
      const { outcome, clicksAtEnd, user } = clicks[number]
      // Only a command that the page has given up can arrive after newer ones, and only after those issued since.
      const mayPrecede = other =>
        other < number || (!outcome && (other >= clicksAtEnd || clicks[other].user !== user))
      check('order', stored.slice(0, index).every(mayPrecede), 'an older edit has overwritten a newer one')
    }
    for (const { outcome } of clicks.filter(click => click.component.id === id && click.outcome)) {
      const count = events.filter(event => requestOf(event).commandId === outcome.commandId).length
      check('once', count === (outcome.type === 'accepted' ? 1 : 0), 'an outcome differs from the history')
    }
    return stored
  }

  for (let step = 0; step < steps; step += 1) {
    await pick(weighted)(pick(components))
    await page.advance(pick([0, 0, 100, 1000, 6000]))
    components.filter(({ unsubscribe }) => unsubscribe).forEach(checkShown)
  }
  page.faultOf = networks[0]
  await page.until(Promise.all(calls))
  await page.advance(10_000)
  page.commands.forEach(checkRequest)
  return [...(await checkStored(`${org}/a`)), ...(await checkStored(`${org}/b`))]
}
