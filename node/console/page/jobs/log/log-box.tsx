// Shows what a task writes. The end stays in sight until one scrolls up; from then on nothing
// moves, and what is new waits below. Older text comes back when one scrolls there.

import type { RefObject } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { grouped, plural } from '../../shared/format.ts'
import type { Shown } from '../../shared/html.ts'
import type { Found } from './log-find.ts'
import type { LogReader } from './log-reader.ts'
import { linesIn, startOf, type Block } from './log-text.ts'

/** Nearer to an edge than this, what is behind it is asked for. */
const nearPixels = 600
const endPixels = 40

interface Held {
  /** The last line in sight; absent where nobody knows how many stand before the text. */
  readonly line?: number
  /** Lines that had come when it began. */
  readonly arrived: number
}

export function LogBox({
  log,
  label,
  words,
  found,
  isWrapped,
}: {
  log: LogReader
  label: string
  words: string
  found: Found | undefined
  isWrapped: boolean
}): Shown {
  const box = useRef<HTMLPreElement>(null)
  const [held, toEnd] = useHold(box, log, found)
  const {
    text: { blocks },
    isThere,
    isOver,
    isBehind,
    arrived,
  } = log
  const news = held ? arrived - held.arrived : 0
  const waits = held && (!isOver || news > 0 || isBehind)
  return (
    <>
      <pre
        class={`text log${isWrapped ? '' : ' long'}`}
        tabIndex={0}
        role="region"
        aria-label={label}
        ref={box}
      >
        {blocks.length === 0 ? (
          <span class="empty">
            {isOver
              ? 'It wrote nothing here.'
              : isThere && 'Nothing yet. It appears here as it is written.'}
          </span>
        ) : (
          blocks.map((block) => (
            <span class="block" key={block.from}>
              {found?.from === block.from ? marked(block, found, words) : block.text}
            </span>
          ))
        )}
      </pre>
      {waits && (
        <button type="button" class="newer" onClick={toEnd}>
          {held.line === undefined ? 'held here' : `held at line ${grouped(held.line)}`} ·{' '}
          {news > 0 ? plural(news, 'new line') : 'to the end'} ↓
        </button>
      )}
    </>
  )
}

function marked({ text }: Block, { start }: Found, words: string): Shown {
  const end = start + words.length
  return (
    <>
      {text.slice(0, start)}
      <mark>{text.slice(start, end)}</mark>
      {text.slice(end)}
    </>
  )
}

function useHold(
  box: RefObject<HTMLPreElement | null>,
  log: LogReader,
  found: Found | undefined,
): readonly [Held | undefined, () => void] {
  const [held, setHeld] = useState<Held>()
  const latest = useRef(log)
  latest.current = log
  /** Whether the end is followed, and else which block stays where it is. */
  const place = useRef<{ isEnd: boolean; from: number; top: number }>({
    isEnd: true,
    from: 0,
    top: 0,
  })
  const childOf = (from: number): HTMLElement | undefined => {
    const at = latest.current.text.blocks.findIndex((block) => block.from === from)
    return box.current!.children[at] as HTMLElement | undefined
  }
  const look = (): void => {
    const element = box.current!
    const { text, arrived, isBehind, ...reader } = latest.current
    const below = element.scrollHeight - element.scrollTop - element.clientHeight
    const isEnd = below <= endPixels && !isBehind
    const at = text.blocks.findIndex((_, index) => {
      const { offsetTop, offsetHeight } = element.children[index] as HTMLElement
      return offsetTop + offsetHeight - element.offsetTop > element.scrollTop
    })
    const from = text.blocks[at]?.from ?? 0
    place.current = { isEnd, from, top: childOf(from)?.offsetTop ?? 0 }
    reader.hold(!isEnd)
    const line = isEnd ? undefined : lineAt(element, text.blocks)
    setHeld((before) =>
      isEnd
        ? undefined
        : { arrived: before?.arrived ?? arrived, ...(line !== undefined && { line }) },
    )
    if (element.scrollTop < nearPixels && startOf(text) > 0 && !isEnd) reader.older()
    if (below < nearPixels && isBehind) reader.newer()
  }
  useEffect(() => {
    const element = box.current!
    element.addEventListener('scroll', look, { passive: true })
    // The end stays in sight when the window gets another size.
    const size = new ResizeObserver(() => {
      if (place.current.isEnd) element.scrollTop = element.scrollHeight
    })
    size.observe(element)
    return () => {
      element.removeEventListener('scroll', look)
      size.disconnect()
    }
  }, [])
  useLayoutEffect(() => {
    const element = box.current!
    const { isEnd, from, top } = place.current
    if (isEnd) element.scrollTop = element.scrollHeight
    else {
      const now = childOf(from)?.offsetTop ?? top
      element.scrollTop += now - top
      place.current = { isEnd, from, top: now }
    }
  }, [log.text])
  useLayoutEffect(() => {
    const element = box.current!
    const mark = element.querySelector('mark')
    if (!mark) return
    place.current = { ...place.current, isEnd: false }
    const [around, own] = [element.getBoundingClientRect(), mark.getBoundingClientRect()]
    element.scrollTop += own.top - around.top - element.clientHeight / 2
    if (own.right > around.right || own.left < around.left) {
      element.scrollLeft += own.left - around.left - element.clientWidth / 2
    }
    look()
  }, [found?.from, found?.start])
  const toEnd = (): void => {
    place.current = { isEnd: true, from: 0, top: 0 }
    setHeld(undefined)
    log.hold(false)
    log.toEnd()
    box.current!.scrollTop = box.current!.scrollHeight
  }
  return [held, toEnd]
}

/** Number of the last line in sight, if the text is there from its beginning. */
function lineAt(element: HTMLElement, blocks: readonly Block[]): number | undefined {
  if (blocks[0]?.from !== 0) return undefined
  const { left, bottom } = element.getBoundingClientRect()
  const [x, y] = [left + 20, Math.min(bottom - 20, innerHeight - 60)]
  // Older browsers cannot tell.
  const spot = document.caretPositionFromPoint?.(x, y)
  const block = spot?.offsetNode.parentElement?.closest('.block')
  if (!spot || !block || !element.contains(block)) return undefined
  const before = document.createRange()
  before.setStart(block, 0)
  before.setEnd(spot.offsetNode, spot.offset)
  const at = [...element.children].indexOf(block)
  return linesIn(blocks.slice(0, at)) + String(before).split('\n').length
}
