// Puts a test cluster together: the application, the nodes in a virtual world, and the calls that control them.

import { readingOwnWrites } from '../../api/commands/reading-own-writes.ts'
import type { GlynNode } from '../../api/glyn-node.ts'
import { checkingArguments } from '../../api/input/call-fields.ts'
import type { ProjectOptions } from '../../api/readers/projections-api.ts'
import { checkProjection } from '../../client/projection/check-projection.ts'
import { GlynError, hasCode } from '../../core/errors.ts'
import { peerIdOf } from '../../core/partitions/replica-id.ts'
import { parseDelay } from '../../core/text/delay.ts'
import type { NodeInternals, NodePorts } from '../../node/node-ports.ts'
import type { NodeOptions } from '../../options/node-options.ts'
import { isActivity } from '../../readers/activity/define-activity.ts'
import type { AnyProcess } from '../../readers/process/define-process.ts'
import type { StepContext } from '../../readers/process/workflow/flow.ts'
import { type StepCall, withWorkflow, workflowOf } from '../../readers/process/workflow/workflow.ts'
import { pause, withHardDeadline } from '../../time/waiting.ts'
import { dueActivation } from './activation.ts'
import { checkFakedSteps, checkOptions, invalid } from './check-options.ts'
import { type ConsumerActivity, createConsumerActivity } from './consumer-activity.ts'
import { createFailureWarnings } from './failure-warnings.ts'
import { createIdleTime, patienceMs, positionOf } from './idle-time.ts'
import { type Application, loadApplication, toHostedQuery } from './load-application.ts'
import { createNodeHandle } from './node-handle.ts'
import { createReleaseLoader, rollOut } from './releases.ts'
import type { TestCluster, TestClusterOptions, TestNodeName } from './test-cluster.ts'
import { fetchRoute, toHostedRoute } from './test-routes.ts'
import { createTestUsers } from './test-users.ts'
import { createUserCalls, withWaitingReads } from './user-calls.ts'
import { verifyErasure } from './verify-erasure.ts'
import { verifyQueries } from './verify-queries.ts'
import { createVirtualWorld, type Machine } from './virtual-world.ts'

/** No time is skipped for this long after a fault or a repair, so that failure detectors and health checks notice it. */
const afterFaultMs = 60_000

/** One run of a node, from its start until it goes down. */
interface Run {
  /** The functions that reject its pending calls. */
  readonly pending: Set<(error: Error) => void>
  /** The number of calls of handlers, activities, consumers and projections in progress. */
  handling: number
  /** The number of calls of handlers and activities that only sleep or wait for the test. */
  blocked: number
}

export async function startTestCluster(options: TestClusterOptions): Promise<TestCluster> {
  const { names, seed, startTimeMs, partitions, ioTimeoutMs, hasExactRetries } = checkOptions(options)
  const firstApplication = await loadApplication(options)
  checkFakedSteps(options, firstApplication.processes)
  const onLog = (node: string, fields: object, message: string): void => {
    if ('wrongWatchKeys' in fields) driver.fail(new Error(`on node ${node}, ${message}`))
  }
  const world = createVirtualWorld({ seed, startTimeMs, hasExactRetries, onLog })
  const { clock, driver } = world
  const userCalls = createUserCalls(driver, ioTimeoutMs)
  const testUsers = createTestUsers(driver)
  const warnOfFailures = createFailureWarnings(world)
  const runs = new Map<TestNodeName, Run>()
  /** The definitions of the nodes that were restarted with a release. */
  const applications = new Map<TestNodeName, Application>()
  const loadRelease = createReleaseLoader(options, driver)
  let pendingCalls = 0
  let requests = 0
  let lastFaultMs = Number.NEGATIVE_INFINITY
  let isAdvancing = false
  let closing: Promise<void> | undefined
  const idleTime = createIdleTime({
    world,
    hasPendingCalls: () => pendingCalls > 0,
    hasExactRetries,
    blockedCalls: name => runs.get(name as TestNodeName)?.blocked ?? 0,
    // A call that waits for a node needs that node's time, and a consumer must renew its lease.
    forbidsSkips: () =>
      clock.now() < lastFaultMs + afterFaultMs || [...runs.values()].some(run => run.handling > run.blocked),
  })

  function nodeOptionsOf(name: TestNodeName, run: Run): Partial<NodeOptions> {
    const application = applications.get(name) ?? firstApplication
    return {
      partitions,
      aggregates: application.aggregates,
      processes: application.processes.map(process => withHostedSteps(process, run)),
      users: application.users !== undefined && testUsers.withTestKeys(application.users),
      queries: application.queries.map(query =>
        toHostedQuery(query, work => userCalls.run(`query ${query.name}`, work)),
      ),
      handlers: application.handlers.map((handler): typeof handler => ({
        ...handler,
        handle: (event, context) =>
          runHandler(
            run,
            `${isActivity(handler) ? 'activity' : 'handler'} ${handler.name}`,
            context.signal,
            () => handler.handle(event, withWaitingReads(context, userCalls)),
            isBlocked => {
              run.blocked += isBlocked ? 1 : -1
            },
          ),
      })),
      onLeft: () => kill(name),
      onFatal(error) {
        if (hasCode(error, 'MEMBER_REMOVED')) kill(name)
        else
          driver.fail(new Error(`node ${name} failed, with seed ${seed}: ${error.message}`, { cause: error }))
      },
    }
  }

  /** The steps of a workflow stop the clock like handlers, and `steps` may replace them. */
  function withHostedSteps(process: AnyProcess, run: Run): AnyProcess {
    const workflow = workflowOf(process)
    if (workflow === undefined) return process
    const callStep = ({ name, run: id, call }: StepCall, context: StepContext): Promise<unknown> => {
      const fakes = options.steps?.[process.name] ?? {}
      const fake = Object.hasOwn(fakes, name) ? fakes[name] : undefined
      const waiting = withWaitingReads(context, userCalls)
      const work = (): unknown => (fake === undefined ? call(waiting) : fake({ ...waiting, run: id }))
      return runHandler(run, `step ${name} of workflow ${process.name}`, context.signal, work, isBlocked => {
        run.blocked += isBlocked ? 1 : -1
      })
    }
    return withWorkflow(process, { ...workflow, callStep })
  }

  function portsOf(name: TestNodeName, run: Run): Partial<NodePorts> {
    const routes = (applications.get(name) ?? firstApplication).routes.map(route =>
      toHostedRoute(
        route,
        (signal, work) =>
          runHandler(run, `route ${route.name}`, signal, work, isBlocked => {
            run.blocked += isBlocked ? 1 : -1
          }),
        // The stream of a response makes calls after `fetch` has returned, when nothing else runs the clock.
        result => call(driver.drive(result)),
      ),
    )
    return routes.length === 0 ? {} : { routes }
  }

  async function runHandler<Result>(
    run: Run,
    label: string,
    signal: AbortSignal,
    work: () => Result | Promise<Result>,
    onBlocked: (isBlocked: boolean) => void = () => {},
  ): Promise<Result> {
    run.handling += 1
    const onFinish = (): void => {
      run.handling -= 1
    }
    try {
      return await userCalls.run(label, work, { signal, onFinish, onBlocked })
    } finally {
      // A killed node must not see the call end, or it would start the next one.
      if (![...runs.values()].includes(run)) await new Promise<never>(() => {})
    }
  }

  /** The consumer's function is treated like a handler, and the loop like a subscription. */
  function consumeOn(name: TestNodeName): GlynNode['consume'] {
    return async (consumer, handle, consumeOptions) => {
      const { node, internals, sleepers, run } = runningNode(name)
      // The node validates the argument and reports the error.
      if (typeof handle !== 'function') return await node.consume(consumer, handle, consumeOptions)
      const activity = createConsumerActivity(clock, () => positionOf(internals))
      const tracked: typeof handle = (event, context) =>
        activity.track(context.attempt, () =>
          runHandler(run, `consumer ${consumer}`, context.signal, () => handle(event, context)),
        )
      const loop = whileUp(name, node.consume(consumer, tracked, consumeOptions))
      await runLoop(loop, { activity, sleepers, signal: consumeOptions?.signal })
    }
  }

  /** Lets a client's loop run in the background until its signal aborts. */
  async function runLoop(
    loop: Promise<void>,
    {
      activity,
      sleepers,
      signal,
    }: Pick<Machine, 'sleepers'> & {
      readonly activity: ConsumerActivity
      readonly signal: AbortSignal | undefined
    },
  ): Promise<void> {
    sleepers.add(activity)
    // Ending the loop takes virtual time, too. Its error reaches the caller through `nextItem`.
    const finish = (): void => void Promise.allSettled([driver.drive(loop)])
    signal?.addEventListener('abort', finish)
    try {
      await nextItem(loop)
    } finally {
      sleepers.delete(activity)
      signal?.removeEventListener('abort', finish)
    }
  }

  /** Each call of the user's database stops virtual time, like a handler. */
  function projectOn(name: TestNodeName): GlynNode['project'] {
    return async (input: unknown) => {
      const { node, internals, sleepers, run } = runningNode(name)
      const options = input as ProjectOptions<unknown>
      const { store, signal, until } = checkProjection(input)
      const label = `projection ${options.name}`
      const activity = createConsumerActivity(clock, () => positionOf(internals))
      let attempt = 0
      const tracked: typeof store = {
        load: projection => userCalls.run(label, () => store.load(projection)),
        save: (transaction, change) => store.save(transaction, change),
        async transaction(work, limit) {
          attempt += 1
          await activity.track(attempt, async () => {
            await runHandler(run, label, limit.signal, () => store.transaction(work, limit))
          })
          attempt = 0
        },
      }
      const loop = whileUp(name, node.project({ ...options, store: tracked }))
      if (until !== undefined) return await call(loop)
      await runLoop(loop, { activity, sleepers, signal })
    }
  }

  function runningNode(name: TestNodeName): Required<Machine> & { readonly run: Run } {
    checkOpen()
    const machine = world.machines.get(name)
    const run = runs.get(name)
    if (run !== undefined && machine?.node !== undefined && machine.internals !== undefined)
      return { ...machine, node: machine.node, internals: machine.internals, run }
    throw new GlynError('UNAVAILABLE', `node ${name} is down. Start it with cluster.restart('${name}').`)
  }

  /** Like a load balancer, it avoids the nodes that are down or starting. */
  const firstRunning = (): TestNodeName =>
    names.find(name => runs.has(name) && world.machines.get(name)?.node !== undefined) ?? 'a'

  async function start(name: TestNodeName): Promise<void> {
    const run: Run = { pending: new Set(), handling: 0, blocked: 0 }
    runs.set(name, run)
    try {
      await whileUp(
        name,
        world.start(name, nodeOptionsOf(name, run), {}, () => portsOf(name, run)),
      )
    } catch (error) {
      if (runs.get(name) === run) kill(name)
      throw error
    }
  }

  function kill(name: TestNodeName): void {
    const error = new GlynError('OUTCOME_UNKNOWN', `node ${name} went down during this call`)
    for (const reject of runs.get(name)?.pending ?? []) reject(error)
    runs.delete(name)
    world.kill(name)
  }

  async function stop(name: TestNodeName): Promise<void> {
    const run = runs.get(name)
    await whileUp(name, world.machines.get(name)?.node?.close() ?? Promise.resolve())
    // Subscriptions end in their own way, a moment after the node has closed.
    await pause(clock, 1)
    if (runs.get(name) === run) kill(name)
  }

  async function restart(name: TestNodeName, application?: Application): Promise<void> {
    beginFault(name)
    await stop(name)
    if (application !== undefined) applications.set(name, application)
    await start(name)
  }

  /** A killed node never answers, so its calls are rejected here. */
  function whileUp<Result>(name: TestNodeName, result: Promise<Result>): Promise<Result> {
    const pending = runs.get(name)?.pending
    const { promise, resolve, reject } = Promise.withResolvers<Result>()
    pending?.add(reject)
    void result.then(resolve, reject).then(() => pending?.delete(reject))
    return promise
  }

  /** Time is not skipped while such a call is pending, so that its timeout can expire. */
  async function call<Result>(result: Promise<Result>, wait = userCalls.request): Promise<Result> {
    pendingCalls += 1
    try {
      return await wait(result)
    } finally {
      pendingCalls -= 1
    }
  }

  /** Runs the clock only until the cluster is idle. Otherwise a subscription in the background would run it forever. */
  async function nextItem<Result>(item: Promise<Result>): Promise<Result> {
    if (userCalls.isInside()) return await userCalls.wait(item)
    let hasArrived = false
    const arrival = item.finally(() => {
      hasArrived = true
    })
    await driver.drive(Promise.race([arrival, idleTime.settle(patienceMs, () => hasArrived)]))
    return await arrival
  }

  function handleOf(name: TestNodeName): GlynNode {
    const handle = createNodeHandle({
      current: () => runningNode(name).node,
      call: result => call(whileUp(name, result)),
      next: item => nextItem(whileUp(name, item)),
    })
    const close = async (): Promise<void> => await (closing ?? cluster.stop(name))
    return checkingArguments({
      ...readingOwnWrites(handle),
      consume: consumeOn(name),
      project: projectOn(name),
      close,
    })
  }

  function checkOpen(): void {
    if (closing !== undefined) throw new GlynError('SHUTTING_DOWN', 'this test cluster is closed')
  }

  /** Checks the nodes that a fault or a repair names, and notes its time. */
  function beginFault(...affected: readonly (TestNodeName | undefined)[]): void {
    checkOpen()
    for (const name of affected)
      if (!names.some(known => known === name)) throw invalid('the node', name, names.join(', '))
    lastFaultMs = clock.now()
  }

  function linksOf(node: TestNodeName, other?: TestNodeName): readonly (readonly [string, string])[] {
    beginFault(node, other ?? node)
    if (node === other) throw invalid('the other end of the link', other, 'another node')
    return (other === undefined ? names.filter(name => name !== node) : [other]).map(name => [node, name])
  }

  async function settle(): Promise<void> {
    if (await idleTime.settle(patienceMs)) return
    const reasons = idleTime.reasons().join('; ')
    throw new GlynError(
      'TIMEOUT',
      `the test cluster is still busy after ${patienceMs / 1000} s of virtual time: ${reasons}`,
    )
  }

  /**
   * Starts the nodes, and waits until each has a replica of every partition, so that a test can lose any of them. It
   * also waits for the preferred leaders. Otherwise leadership would move in the middle of a test, and handlers would
   * get events again.
   */
  async function form(): Promise<void> {
    for (const name of names) await start(name)
    const isComplete = (): boolean =>
      names.map(runningNode).every(({ node, internals }) => node.readiness().isReady && isBalanced(internals))
    for (const deadline = clock.now() + patienceMs; !isComplete(); await pause(clock, 100))
      if (clock.now() > deadline)
        throw new GlynError('TIMEOUT', `the test cluster did not form, with seed ${seed}`)
    await settle()
  }

  async function close(): Promise<void> {
    try {
      // A failure has already rejected the call during which it happened.
      if (!driver.hasFailed()) await userCalls.wait(Promise.all(names.map(stop)))
    } finally {
      for (const name of names) kill(name)
      await world.close()
    }
  }

  await driver.drive(form())
  const cluster: TestCluster = {
    nodes: names.map(handleOf) as unknown as TestCluster['nodes'],
    logs: world.logs,
    as(claims, chosen) {
      if (chosen !== undefined && !names.includes(chosen)) throw invalid('the node', chosen, names.join(', '))
      return testUsers.as(claims, async work => {
        const name = chosen ?? firstRunning()
        return await call(whileUp(name, work(runningNode(name).node)))
      })
    },
    async fetch(path, { user, node: name = firstRunning(), clientAddress = '127.0.0.1', ...init } = {}) {
      if (!names.includes(name)) throw invalid('the node', name, names.join(', '))
      const request = new Request(new URL(path, 'http://localhost'), {
        duplex: 'half',
        ...init,
      } as RequestInit)
      const { node } = runningNode(name)
      requests += 1
      const id = `test-request-${requests}`
      const send = async (): Promise<Response> =>
        await fetchRoute(node, request, {
          id,
          clientAddress,
          session: user && (await testUsers.signInAs(user)(node)),
        })
      return await call(whileUp(name, send()))
    },
    now: () => new Date(clock.wallTime()),
    steps: world.time.count,
    async advance(duration) {
      checkOpen()
      const ms = parseDelay(duration)
      if (isAdvancing || userCalls.isInside())
        throw new GlynError(
          'INVALID_ARGUMENT',
          'only the test may call advance(), and only one call at a time. In a mock, use cluster.sleep().',
        )
      isAdvancing = true
      try {
        await driver.drive(idleTime.advance(ms))
      } finally {
        isAdvancing = false
      }
      warnOfFailures()
    },
    async settle() {
      checkOpen()
      await userCalls.wait(settle())
      warnOfFailures()
    },
    async verifyQueries() {
      await cluster.settle()
      return await call(
        verifyQueries(names.filter(name => runs.has(name)).map(name => [name, runningNode(name).node])),
      )
    },
    async verifyErasure(subject) {
      const searched = (name: TestNodeName) => ({ ...runningNode(name), disk: world.diskOf(name) })
      return await call(verifyErasure(subject, [searched('a'), ...names.slice(1).map(searched)], settle))
    },
    sleep: async duration => await userCalls.block(pause(world.skippingClock, parseDelay(duration))),
    async waitFor(promise) {
      const result = Promise.resolve(promise)
      // The handler's own timeout is the deadline there.
      if (userCalls.isInside()) return await userCalls.block(result)
      const text = `waitFor: the promise is still pending after ${patienceMs / 1000} s of virtual time. To reach a later timer, use cluster.advance().`
      return await call(
        withHardDeadline(clock, patienceMs, () => result, { late: () => new GlynError('TIMEOUT', text) }),
        userCalls.wait,
      )
    },
    async stop(name) {
      beginFault(name)
      await call(stop(name))
    },
    kill(name) {
      beginFault(name)
      kill(name)
    },
    async restart(name, release) {
      beginFault(name)
      await call(restart(name, release === undefined ? undefined : await loadRelease(release)))
    },
    async deploy(release) {
      checkOpen()
      const application = await loadRelease(release)
      await call(
        rollOut({
          names,
          clock,
          isUp: name => runs.has(name),
          restart: name => restart(name, application),
          readiness: name => runningNode(name).node.readiness(),
          dueActivation: () => dueActivation(world),
        }),
      )
    },
    cut(node, other) {
      for (const link of linksOf(node, other)) world.network.cut(...link)
    },
    heal(node, other) {
      const links = node === undefined ? names.flatMap(name => linksOf(name)) : linksOf(node, other)
      for (const link of links) world.network.heal(...link)
    },
    close() {
      closing ??= close()
      return closing
    },
    [Symbol.asyncDispose]: () => cluster.close(),
  }
  return cluster
}

/** Whether, as far as this node knows, every partition is led by its preferred leader. */
function isBalanced({ parts }: NodeInternals): boolean {
  return parts.dataPartitions().every(partition => {
    const preferred = parts.state().wanted.get(partition)?.voters[0]
    return preferred !== undefined && parts.table.leaderOf(partition).leader === peerIdOf(preferred)
  })
}
