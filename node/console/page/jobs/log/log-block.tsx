// Displays one block of a task's output, with line numbers and colors while it is near the visible
// area. Other blocks are one text node each, which keeps a log of several megabytes fast. Both forms
// have the same text and size.

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { Rendered } from '../../shared/html.ts'
import type { Block } from './log-text.ts'

interface BlockProps {
  readonly block: Block
  /** The number of its first line, if it is known. */
  readonly firstLine: number | undefined
  /** Whether its first line began in the previous block. */
  readonly isContinued: boolean
  /** The range of the current search match, or an empty range. */
  readonly markStart: number
  readonly markEnd: number
}

export function LogBlock({
  isLast,
  ...props
}: BlockProps & { readonly isLast: boolean }): Rendered {
  const element = useRef<HTMLSpanElement>(null)
  const [isNear, setNear] = useState(isLast)
  useEffect(() => {
    const observer = new IntersectionObserver(
      (entries) => {
        // Replacing the nodes of selected text would change the selection.
        const selection = getSelection()
        const isSelected =
          selection?.isCollapsed === false && selection.containsNode(element.current!, true)
        setNear((was) => entries.at(-1)!.isIntersecting || (was && isSelected))
      },
      { root: element.current!.parentElement, rootMargin: '1500px 0px' },
    )
    observer.observe(element.current!)
    return () => observer.disconnect()
  }, [])
  const { block, firstLine, isContinued, markStart, markEnd } = props
  const isDetailed = isNear || markEnd > markStart
  return useMemo(
    () => (
      <span class="block" ref={element}>
        {isDetailed ? linesOf(props) : block.text}
      </span>
    ),
    [isDetailed, block, firstLine, isContinued, markStart, markEnd],
  )
}

function linesOf({
  block: { text, runs },
  firstLine,
  isContinued,
  markStart,
  markEnd,
}: BlockProps): Rendered[] {
  let run = -1
  /** Must be called for ascending ranges. */
  const styled = (from: number, to: number): (Rendered | string)[] => {
    const parts: (Rendered | string)[] = []
    for (let at = from; at < to;) {
      while ((runs[run + 1]?.start ?? Infinity) <= at) run++
      const end = Math.min(to, runs[run + 1]?.start ?? to)
      const [classes, part] = [runs[run]?.classes, text.slice(at, end)]
      parts.push(classes ? <span class={classes}>{part}</span> : part)
      at = end
    }
    return parts
  }
  const lines: Rendered[] = []
  for (let from = 0; from < text.length;) {
    const to = text.indexOf('\n', from) + 1 || text.length
    const [start, end] = [Math.max(from, markStart), Math.min(to, markEnd)]
    const isNumbered = firstLine !== undefined && !(isContinued && from === 0)
    lines.push(
      <span class="log-line" data-line={isNumbered ? firstLine + lines.length : undefined}>
        {start < end
          ? [styled(from, start), <mark>{text.slice(start, end)}</mark>, styled(end, to)]
          : styled(from, to)}
      </span>,
    )
    from = to
  }
  return lines
}
