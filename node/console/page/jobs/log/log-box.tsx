// Displays a task's output and follows its end until the user scrolls up. The view then pauses and
// new output is appended below. Older output is loaded on scrolling.

import type { RefObject } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { grouped, plural } from '../../shared/format.ts'
import type { Rendered } from '../../shared/html.ts'
import { LogBlock } from './log-block.tsx'
import type { Found } from './log-find.ts'
import type { LogReader } from './log-reader.ts'
import { linesIn, startOf } from './log-text.ts'

/** More output is loaded when the scroll position is within this distance of an edge. */
const nearPixels = 600
const endPixels = 40

interface Paused {
  /** Last visible line; absent if the number of preceding lines is unknown. */
  readonly line?: number
  /** Number of lines received when the view was paused. */
  readonly arrived: number
}

export function LogBox({
  log,
  label,
  term,
  found,
  isWrapped,
}: {
  log: LogReader
  label: string
  term: string
  found: Found | undefined
  isWrapped: boolean
}): Rendered {
  const box = useRef<HTMLPreElement>(null)
  const [paused, toEnd] = usePause(box, log, found)
  const {
    text: { blocks, firstLine },
    isLoaded,
    isOver,
    isBehind,
    arrived,
  } = log
  const newLines = paused ? arrived - paused.arrived : 0
  const waits = paused && (!isOver || newLines > 0 || isBehind)
  const digits = firstLine ? Math.max(3, String(firstLine + linesIn(blocks)).length) : 0
  let nextLine = firstLine
  const shown = blocks.map((block, index) => {
    const line = nextLine
    nextLine &&= nextLine + block.lines
    const match = found?.from === block.from ? found : undefined
    return (
      <LogBlock
        key={block.from}
        block={block}
        firstLine={line}
        isContinued={blocks[index - 1]?.text.endsWith('\n') === false}
        isLast={index === blocks.length - 1}
        markStart={match?.start ?? 0}
        markEnd={match ? match.start + term.length : 0}
      />
    )
  })
  return (
    <>
      <pre
        class={`text log${isWrapped ? '' : ' long'}`}
        style={{ '--digits': String(digits) }}
        tabIndex={0}
        role="region"
        aria-label={label}
        ref={box}
      >
        {blocks.length === 0 ? (
          <span class="empty">
            {isOver ? 'No output.' : isLoaded && 'No output yet. It appears here as it is written.'}
          </span>
        ) : (
          shown
        )}
      </pre>
      {waits && (
        <button type="button" class="newer" onClick={toEnd}>
          {paused.line === undefined ? 'Paused' : `Paused at line ${grouped(paused.line)}`} ·{' '}
          {newLines > 0 ? plural(newLines, 'new line') : 'jump to end'} ↓
        </button>
      )}
    </>
  )
}

function usePause(
  box: RefObject<HTMLPreElement | null>,
  log: LogReader,
  found: Found | undefined,
): readonly [Paused | undefined, () => void] {
  const [paused, setPaused] = useState<Paused>()
  const latest = useRef(log)
  latest.current = log
  /** Whether the view follows the end, and otherwise the block that anchors the scroll position. */
  const anchor = useRef<{ isEnd: boolean; from: number; top: number }>({
    isEnd: true,
    from: 0,
    top: 0,
  })
  const childOf = (from: number): HTMLElement | undefined => {
    const at = latest.current.text.blocks.findIndex((block) => block.from === from)
    return box.current!.children[at] as HTMLElement | undefined
  }
  const onScroll = (): void => {
    const element = box.current!
    const { text, arrived, isBehind, ...reader } = latest.current
    const below = element.scrollHeight - element.scrollTop - element.clientHeight
    const isEnd = below <= endPixels && !isBehind
    const at = text.blocks.findIndex((_, index) => {
      const { offsetTop, offsetHeight } = element.children[index] as HTMLElement
      return offsetTop + offsetHeight - element.offsetTop > element.scrollTop
    })
    const from = text.blocks[at]?.from ?? 0
    anchor.current = { isEnd, from, top: childOf(from)?.offsetTop ?? 0 }
    reader.hold(!isEnd)
    const line = isEnd ? undefined : lineAt(element)
    setPaused((before) =>
      isEnd
        ? undefined
        : { arrived: before?.arrived ?? arrived, ...(line !== undefined && { line }) },
    )
    if (element.scrollTop < nearPixels && startOf(text) > 0 && !isEnd) reader.older()
    if (below < nearPixels && isBehind) reader.newer()
  }
  useEffect(() => {
    const element = box.current!
    element.addEventListener('scroll', onScroll, { passive: true })
    // Keeps the end visible when the window is resized.
    const size = new ResizeObserver(() => {
      if (anchor.current.isEnd) element.scrollTop = element.scrollHeight
    })
    size.observe(element)
    return () => {
      element.removeEventListener('scroll', onScroll)
      size.disconnect()
    }
  }, [])
  useLayoutEffect(() => {
    const element = box.current!
    const { isEnd, from, top } = anchor.current
    if (isEnd) element.scrollTop = element.scrollHeight
    else {
      const now = childOf(from)?.offsetTop ?? top
      element.scrollTop += now - top
      anchor.current = { isEnd, from, top: now }
    }
  }, [log.text])
  useLayoutEffect(() => {
    const element = box.current!
    const mark = element.querySelector('mark')
    if (!mark) return
    anchor.current = { ...anchor.current, isEnd: false }
    const [around, own] = [element.getBoundingClientRect(), mark.getBoundingClientRect()]
    element.scrollTop += own.top - around.top - element.clientHeight / 2
    if (own.right > around.right || own.left < around.left) {
      element.scrollLeft += own.left - around.left - element.clientWidth / 2
    }
    onScroll()
  }, [found?.from, found?.start])
  const toEnd = (): void => {
    anchor.current = { isEnd: true, from: 0, top: 0 }
    setPaused(undefined)
    log.hold(false)
    log.toEnd()
    box.current!.scrollTop = box.current!.scrollHeight
  }
  return [paused, toEnd]
}

/** Returns the number of the last visible line, if the lines are numbered. */
function lineAt(element: HTMLElement): number | undefined {
  const { left, top, bottom } = element.getBoundingClientRect()
  const y = Math.max(top, Math.min(bottom - 20, innerHeight - 60))
  const line = document
    .elementsFromPoint(left + element.clientWidth / 2, y)
    .find((one) => one.matches('.log-line'))
  return Number(line?.getAttribute('data-line')) || undefined
}
