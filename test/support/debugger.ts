// Attaches to a process and all its threads, as an editor does.
import { once } from 'node:events'

/** `scripts` lists the files that any thread has loaded, and `stops` the breakpoints that were hit. */
export async function attachDebugger(output: string) {
  const socket = new WebSocket(/ws:\/\/127\.0\.0\.1\S+/.exec(output)[0])
  await once(socket, 'open')
  const stops: { resume(): void }[] = []
  const scripts: string[] = []
  let id = 0
  const requestOf = (method, params) => JSON.stringify({ id: ++id, method, params })
  const send = (sessionId, method, params) =>
    socket.send(
      sessionId === undefined
        ? requestOf(method, params)
        : requestOf('NodeWorker.sendMessageToWorker', { sessionId, message: requestOf(method, params) }),
    )
  function receive(text, sessionId) {
    const { method, params } = JSON.parse(text)
    if (method === 'NodeWorker.attachedToWorker') send(params.sessionId, 'Debugger.enable')
    if (method === 'NodeWorker.receivedMessageFromWorker') receive(params.message, params.sessionId)
    if (method === 'Debugger.scriptParsed') scripts.push(params.url)
    if (method === 'Debugger.paused') stops.push({ resume: () => send(sessionId, 'Debugger.resume') })
  }
  socket.onmessage = ({ data }) => receive(data)
  send(undefined, 'Debugger.enable')
  send(undefined, 'NodeWorker.enable', { waitForDebuggerOnStart: false })
  return { stops, scripts, detach: () => socket.close() }
}
