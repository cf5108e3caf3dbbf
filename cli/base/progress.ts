// Draws a status line with a progress bar at the bottom of the terminal. If stderr is not a
// terminal, nothing is drawn and the caller prints plain lines instead.

import { formatBytes } from '../../protocol/base/units.ts'
import type { ClientPhase } from '../../protocol/rules/jobs/data/progress-report.ts'
import { cut, printable } from './output.ts'
import type { Terminal } from './terminal.ts'

export interface LiveLine {
  /** Replaces the line. It is drawn at most every 50 ms, unless `now` is set. */
  show(text: string, now?: boolean): void
  /** Shows the progress of a transfer, and passes it to the terminal's `onTransfer`. */
  transfer(phase: ClientPhase, bytesDone: number, bytesTotal: number): void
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
  const show = (text: string, now = false): void => {
    shown = text
    if (now || Math.abs(terminal.nowEpochMs() - drawnEpochMs) >= drawEveryMs) draw()
  }
  return {
    show,
    transfer(phase, bytesDone, bytesTotal) {
      terminal.onTransfer?.(phase, bytesDone, bytesTotal)
      if (sink.tty) show(transferText(phase, bytesDone, bytesTotal))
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
  transfer: () => undefined,
  print: () => undefined,
  clear: () => undefined,
}
