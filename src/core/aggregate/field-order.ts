// Makes the compiler's error say what to move when a function that receives events is written above `handle`.

type Advice =
  'move `apply`, `subject` and `forgotten` below `handle`, because the events are inferred from its result'

/** This is `never`, but an error about it quotes the name of the conflicting property. */
type AboveHandle = Record<Advice, 1> & Record<Advice, 2>

/**
 * The compiler types the functions of a definition from top to bottom, so it knows no events above `handle`. The result
 * must remain `never`: a function that only passes its event on compiles in any position, and an object type would let
 * a misspelt event type through.
 */
export type IfAboveHandle<Returned> = [Returned] extends [never] ? AboveHandle : never
