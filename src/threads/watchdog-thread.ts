// The thread that times the calls of its parent, and terminates one that exceeds its limit. See `watchdog.ts`.
import { Session } from 'node:inspector/promises'
import { workerData } from 'node:worker_threads'
import { pausedAnswer, pauseProbe, threadIdIn } from '../core/foreign-texts/inspector.ts'
import { parentChannel } from './own-messages.ts'
import { cell, claimed, noCall, type WatchdogData } from './watchdog-cells.ts'

const tickMs = 100
/** A longer gap between two ticks means that the whole process was paused. */
const gapMsMax = 300
/** The thread sleeps after this many ticks without a running call, so a busy parent seldom has to wake it. */
const idleTicksMax = 10

const { cells, threadId } = workerData as WatchdogData

let watched = { call: noCall, ranMs: 0, isAtBreakpoint: false, isProbing: false }
let tickedAtMs = performance.now()
let idleTicks = 0
let timer = setInterval(tick, tickMs)

parentChannel<null, never>().onMessage(() => {
  clearInterval(timer)
  idleTicks = 0
  timer = setInterval(tick, tickMs)
})

function sleep(): void {
  // The parent writes and reads these two cells in the opposite order, so one side always notices the other.
  Atomics.store(cells, cell.asleep, 1)
  if (Atomics.load(cells, cell.call) === noCall) clearInterval(timer)
}

function tick(): void {
  const nowMs = performance.now()
  const gapMs = Math.min(nowMs - tickedAtMs, gapMsMax)
  tickedAtMs = nowMs
  const call = Atomics.load(cells, cell.call)
  idleTicks = call === noCall ? idleTicks + 1 : 0
  if (idleTicks >= idleTicksMax) sleep()
  if (call === noCall || call === claimed) return
  if (call !== watched.call) {
    watched = { call, ranMs: 0, isAtBreakpoint: false, isProbing: false }
    return
  }
  if (!watched.isAtBreakpoint) watched.ranMs += gapMs
  Atomics.store(cells, cell.timedMs, watched.ranMs)
  Atomics.store(cells, cell.timedCall, call)
  const isOver = !watched.isAtBreakpoint && watched.ranMs >= Atomics.load(cells, cell.limitMs)
  void (isOver ? stop(call) : probe(watched))
}

/** A thread inside native code answers only when that returns, and its time counts meanwhile. */
async function probe(call: typeof watched): Promise<void> {
  if (call.isProbing) return
  call.isProbing = true
  call.isAtBreakpoint = (await ask(pauseProbe)).includes(pausedAnswer)
  call.isProbing = false
}

async function stop(call: number): Promise<void> {
  if (Atomics.compareExchange(cells, cell.call, call, claimed) !== call) return
  try {
    await ask({ method: 'Runtime.terminateExecution' })
  } catch (error) {
    // A call that returns would otherwise wait for a termination that never comes.
    Atomics.compareExchange(cells, cell.call, claimed, call)
    throw error
  }
}

interface Request {
  readonly method: string
  readonly params?: object
}

/** Sends a request to the watched thread, and returns the text of its answer. An open session would delay the exit of the process. */
async function ask(request: Request): Promise<string> {
  const session = new Session()
  session.connectToMainThread()
  try {
    const send = threadId === 0 ? sendToMainThread(session) : await attachToWorker(session)
    const answer = await send(request)
    // V8 has stored the arguments of `console` calls while this session was open. The disconnect cuts off the answer.
    send({ method: 'Runtime.discardConsoleEntries' }).catch(() => {})
    return answer
  } finally {
    session.disconnect()
  }
}

type Send = (request: Request) => Promise<string>

function sendToMainThread(session: Session): Send {
  return ({ method, params }) => session.post(method, params).then(JSON.stringify, String)
}

/** Only the main thread accepts sessions, and it forwards requests to workers. */
async function attachToWorker(session: Session): Promise<Send> {
  const attached = Promise.withResolvers<string>()
  session.on('NodeWorker.attachedToWorker', ({ params: { sessionId, workerInfo } }) => {
    if (threadIdIn(workerInfo.title) === threadId) attached.resolve(sessionId)
  })
  await session.post('NodeWorker.enable', { waitForDebuggerOnStart: false })
  const sessionId = await attached.promise
  return async request => {
    const answer = Promise.withResolvers<string>()
    session.once('NodeWorker.receivedMessageFromWorker', ({ params }) => answer.resolve(params.message))
    const message = JSON.stringify({ id: 1, ...request })
    await session.post('NodeWorker.sendMessageToWorker', { sessionId, message })
    return await answer.promise
  }
}
