// What the inspector of Node.js says only in text.

/**
 * A thread refuses this request in any case, but for another reason while it is paused. To receive `Debugger.paused`
 * instead, we would have to enable the debugger, and each `debugger` statement would then stop its thread.
 */
export const pauseProbe = {
  method: 'Debugger.evaluateOnCallFrame',
  params: { callFrameId: '', expression: '' },
}
export const pausedAnswer = 'Invalid call frame id'

/** The title of a worker begins with its thread id, as in `[worker 3] name`. */
export const threadIdIn = (title: string): number => Number(/^\[worker (\d+)\]/.exec(title)?.[1])
