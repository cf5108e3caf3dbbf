// Draws a status line with a progress bar at the bottom of the terminal. If stderr is not a
// terminal, nothing is drawn and the caller prints plain lines instead.

import { formatBytes } from '../../protocol/base/units.ts'
import { cut, printable } from './output.ts'
import type { Terminal } from './terminal.ts'

export interface LiveLine {
  /** Replaces the line. It is drawn at most every 50 ms, unless `now` is set. */
  show(text: string, now?: boolean): void
  /** Prints a permanent line above the status line. */
  print(text: string): void
  clear(): void
}

const drawEveryMs = 50

export function liveLine(terminal: Terminal): LiveLine {
  const sink = terminal.err
  let shown = ''
  let drawnEpochMs = 0
  const draw = (): void => {
    if (!sink.tty) return
    drawnEpochMs = terminal.nowEpochMs()
    void sink.write(`\r\u001b[K${cut(printable(shown), sink.columns() - 1)}`)
  }
  return {
    show(text, now = false) {
      shown = text
      if (now || Math.abs(terminal.nowEpochMs() - drawnEpochMs) >= drawEveryMs) draw()
    },
    print(text) {
      void sink.write(`${sink.tty && shown !== '' ? '\r\u001b[K' : ''}${text}\n`)
      if (shown !== '') draw()
    },
    clear() {
      if (shown !== '' && sink.tty) void sink.write('\r\u001b[K')
      shown = ''
    },
  }
}

/** Returns a bar such as `[####----]`, `width` characters wide. */
export function bar(done: number, total: number, width: number): string {
  const innerWidth = Math.max(1, width - 2)
  const full =
    total <= 0 ? innerWidth : Math.min(innerWidth, Math.floor((done / total) * innerWidth))
  return `[${'#'.repeat(full)}${'-'.repeat(innerWidth - full)}]`
}

/** Returns a progress line such as `uploading  [###---]  45%  12 MiB of 27 MiB`. */
export function transferText(what: string, doneBytes: number, totalBytes: number): string {
  const percent = totalBytes <= 0 ? 100 : Math.floor((doneBytes * 100) / totalBytes)
  const sizes = `${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}`
  return `${what}  ${bar(doneBytes, totalBytes, 26)} ${String(percent).padStart(3)}%  ${sizes}`
}

/** Discards all progress output. */
export const noLine: LiveLine = {
  show: () => undefined,
  print: () => undefined,
  clear: () => undefined,
}
