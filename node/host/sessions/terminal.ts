// Gives a process in a task a terminal, with `script` (util-linux), and changes the terminal's size.
// The host's programs provide the terminal, because an image may lack them.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { TaskEntry } from '../../scheduler/driver.ts'
import { run } from '../../scheduler/processes/exec.ts'

/** 0 means that the size is unknown. */
export interface TerminalSize {
  readonly rows: number
  readonly columns: number
}

interface TaskTerminal {
  /** Returns the command that runs `command` in the terminal. */
  wrap(command: readonly string[]): readonly string[]
  /** Receives the output of that command, and removes the terminal's device name from it. */
  readonly onOutput: (bytes: Uint8Array) => void
  resize(size: TerminalSize): void
  close(): void
}

/**
 * Control characters that enclose the device name. The echo of early input may precede the name,
 * but cannot contain them, because a terminal echoes them as `^^` and `^_`.
 */
const [deviceStart, deviceEnd] = [0x1e, 0x1f]
const printDevice = String.raw`printf '\036%s\037' "$(tty)"`
const deviceBytesMax = 64
const resizeMs = 30_000

export function openTerminal(
  { prefix, environment, cwd }: TaskEntry,
  initial: TerminalSize,
  onOutput: (bytes: Uint8Array) => void,
): TaskTerminal {
  const closing = new AbortController()
  /** The output from `deviceStart` on, until the device name is complete. */
  let pending: Buffer | undefined = Buffer.alloc(0)
  let device: string | undefined
  let wanted = settingsOf(initial)
  let applied = wanted
  let isResizing = false

  /** Runs one `stty` at a time, so that the last size wins. */
  const apply = (): void => {
    if (device === undefined || isResizing || wanted === applied || closing.signal.aborted) return
    isResizing = true
    applied = wanted
    const options = { env: environment, cwd, timeoutMs: resizeMs, signal: closing.signal }
    const finish = (): void => {
      isResizing = false
      apply()
    }
    run([...prefix, 'stty', '-F', device, ...applied.split(' ')], options).then(finish, finish)
  }

  const readDevice = (): void => {
    if (!pending) return
    const end = pending.subarray(0, deviceBytesMax).indexOf(deviceEnd)
    const name = pending.toString('latin1', 1, Math.max(end, 0))
    // The sandbox of a task with an image has its /dev below the image.
    if (/^(?:\/[\w.-]+)?\/dev\/pts\/\d+$/.test(name)) device = name
    const rest = pending.subarray(end + 1)
    pending = undefined
    if (rest.length > 0) onOutput(rest)
    apply()
  }

  return {
    wrap(command) {
      const size = applied === '' ? '' : `stty ${applied} 2>/dev/null; `
      const line = `${printDevice}; ${size}exec ${command.map(quotedWord).join(' ')}`
      return ['script', '-qefc', line, '/dev/null']
    },
    onOutput(bytes) {
      if (!pending) return onOutput(bytes)
      const start = pending.length > 0 ? 0 : bytes.indexOf(deviceStart)
      if (start < 0) return onOutput(bytes)
      if (start > 0) onOutput(bytes.subarray(0, start))
      pending = Buffer.concat([pending, bytes.subarray(start)])
      if (pending.includes(deviceEnd) || pending.length >= deviceBytesMax) readDevice()
    },
    resize(size) {
      wanted = settingsOf(size) || wanted
      apply()
    },
    close() {
      closing.abort()
      readDevice()
    },
  }
}

function settingsOf({ rows, columns }: TerminalSize): string {
  return rows > 0 && columns > 0 ? `rows ${rows} cols ${columns}` : ''
}
