// Records the state that all code of a process shares, in order to find what a library changes.

const builtIn = (name: string) => process.getBuiltinModule(name)

/** Node.js computes these on first use. Reading those of `fetch` would install its agent, and so hide that of a package. */
const lazy =
  /^(globalThis\.(Headers|Request|Response|FormData|WebSocket|EventSource|(Message|Close|Error)Event)|process\.allowedNodeEnvironmentFlags)$/

/** Node.js installs its own agent when anything loads its `fetch`. An error of the class shows where it is defined. */
function isAgentOfNode(agent: object): boolean {
  try {
    Reflect.construct(agent.constructor, [{ factory: 0 }])
    return false
  } catch (error) {
    return (error as Error).stack.includes('node:internal/deps/undici')
  }
}

function record(): Map<string, unknown> {
  const classes = [
    Object,
    Function,
    Array,
    String,
    Number,
    Promise,
    Error,
    Map,
    Set,
    Date,
    RegExp,
    Uint8Array,
    Buffer,
  ]
  const owners = {
    globalThis,
    process,
    console,
    JSON,
    Math,
    'process.env': process.env,
    ...Object.fromEntries(
      [...classes, EventTarget, AbortSignal, builtIn('events')].flatMap(one => [
        [one.name, one],
        [`${one.name}.prototype`, one.prototype],
      ]),
    ),
    ...Object.fromEntries(
      ['fs', 'net', 'tls', 'dns', 'http', 'https', 'timers', 'module'].map(name => [name, builtIn(name)]),
    ),
  }
  const state = new Map<string, unknown>()
  for (const [name, owner] of Object.entries(owners))
    for (const key of Reflect.ownKeys(owner)) {
      const path = `${name}.${String(key)}`
      if (lazy.test(path)) continue
      const { value, get } = Object.getOwnPropertyDescriptor(owner, key) ?? {}
      if (!path.includes('undici.globalDispatcher') || !isAgentOfNode(value)) state.set(path, get ?? value)
    }
  for (const event of process.eventNames())
    state.set(`process.on(${String(event)})`, process.listenerCount(event))
  state.set('defaultMaxListeners', builtIn('events').defaultMaxListeners)
  state.set('globalAgent', builtIn('http').globalAgent)
  state.set('defaultResultOrder', builtIn('dns').getDefaultResultOrder())
  state.set('cwd', process.cwd())
  return state
}

/** Returns the names of what the action has added, replaced or removed. */
export async function changedGlobals(action: () => Promise<unknown>): Promise<string[]> {
  const before = record()
  await action()
  const after = record()
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter(name => !Object.is(before.get(name), after.get(name)))
    .sort()
}
