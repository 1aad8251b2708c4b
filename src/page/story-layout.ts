// Lays out the boxes of a story and the arrows between them. Pure.
import type { StoryBox } from '../api/status/story-api.ts'

/** Returns the zero-based row of each box. A process step shares the row of its input event where possible. */
export function rowsOf(boxes: readonly Pick<StoryBox, 'id' | 'lane' | 'told'>[]): readonly number[] {
  const rows = new Map<string, number>()
  /** The last used row of each lane. A box is never above an earlier one. */
  const last = new Map<number, number>()
  let end = -1
  for (const { id, lane, told } of boxes) {
    const beside = told === null ? undefined : rows.get(told)
    const isFree = beside !== undefined && beside > (last.get(lane) ?? -1)
    const row = isFree ? beside : end + 1
    rows.set(id, row)
    last.set(lane, row)
    end = Math.max(end, row)
  }
  return boxes.map(({ id }) => rows.get(id) ?? 0)
}

export interface Rectangle {
  readonly left: number
  readonly top: number
  readonly width: number
  readonly height: number
}

export interface Arrow {
  /** `led` links a command to its result. `told` links an event to the process step that received it. */
  readonly kind: 'led' | 'told'
  /** The SVG path data. */
  readonly path: string
}

/** The distance between arrows that start or end at the same box. */
const spacing = 9
/** A little less than the distance between two lanes in style.css. */
const laneGap = 48

export function arrowsOf(
  boxes: readonly Pick<StoryBox, 'id' | 'because' | 'told'>[],
  rectangles: ReadonlyMap<string, Rectangle>,
): readonly Arrow[] {
  return boxes.flatMap(({ id, because, told }) => {
    const box = rectangles.get(id)
    if (box === undefined) return []
    const cause = rectangles.get(because ?? '')
    const input = rectangles.get(told ?? '')
    return [
      ...(cause === undefined ? [] : [{ kind: 'led' as const, path: curve(cause, box, 2 * spacing) }]),
      ...(input === undefined ? [] : [{ kind: 'told' as const, path: curve(input, box, spacing) }]),
    ]
  })
}

/** Returns a curve between the facing sides of two boxes. Within a lane, it goes around their left side. */
function curve(from: Rectangle, to: Rectangle, down: number): string {
  const startY = from.top + Math.min(down, from.height / 2) + spacing
  const endY = to.top + Math.min(down, to.height / 2) + spacing
  const round = Math.round
  if (from.left === to.left) {
    const x = from.left
    return `M${round(x)} ${round(startY)}C${round(x - 22)} ${round(startY)} ${round(x - 22)} ${round(endY)} ${round(x - 1)} ${round(endY)}`
  }
  const isRight = to.left > from.left
  const startX = isRight ? from.left + from.width : from.left
  const endX = isRight ? to.left - 1 : to.left + to.width + 1
  // The curve reaches its target's row within the first gap, so that it does not pass behind the boxes of other lanes.
  const turn = Math.sign(endX - startX) * Math.min(Math.abs(endX - startX), laneGap)
  const middleX = round(startX + turn / 2)
  return `M${round(startX)} ${round(startY)}C${middleX} ${round(startY)} ${middleX} ${round(endY)} ${round(startX + turn)} ${round(endY)}H${round(endX)}`
}
