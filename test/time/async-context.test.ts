// Commands share an entry of the guard only if they have the same async context.
import { AsyncLocalStorage, createHook } from 'node:async_hooks'
import t from 'tap'
import { currentContext, isSameContext } from '../../src/time/async-context.ts'

t.test('a destroy hook, as tracers install it, does not change the context', async t => {
  const hook = createHook({ destroy() {} }).enable()
  t.teardown(() => void hook.disable())
  t.ok(isSameContext(currentContext(), currentContext()))
  t.notOk(isSameContext(currentContext(), new AsyncLocalStorage().run('a user', currentContext)))
})
