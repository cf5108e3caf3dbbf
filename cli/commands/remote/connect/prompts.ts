// Shares the terminal between the hosts of `gridnode sites connect` [CONNECT-5].
//
// Invariants: one prompt reads the keyboard at a time, so a password cannot go to another cluster.
// Output never erases a line, because ssh may have written a prompt to it.

import type { Terminal } from '../../../base/terminal.ts'

export interface Prompts {
  readonly canAsk: boolean
  /** Runs a login after the earlier prompts. `reminder` is shown below output that interrupts it. */
  withTurn<T>(reminder: string, work: () => Promise<T>): Promise<T>
  /** Returns undefined at the end of the input, or if `signal` aborts. */
  ask(text: string, signal: AbortSignal): Promise<string | undefined>
  /** Resolves with true when Enter is pressed outside a prompt, and with false if it cannot be. */
  waitForEnter(): Promise<boolean>
  print(line: string): void
}

const typedAheadMs = 200
/** A site's prompt holds back other output and other logins only for this long. */
const patienceMs = 30_000
/** A login holds back other output for this long at a time. */
const loginPatienceMs = 10_000

export function openPrompts({ keyboard, out, err }: Terminal, stopped: AbortSignal): Prompts {
  const canAsk = keyboard?.tty === true
  let turns: Promise<unknown> = Promise.resolve()
  let isOpen = false
  /** Output that would scroll a prompt away. */
  let held: string[] | undefined
  let loginsWaiting = 0
  let enter: PromiseWithResolvers<boolean> | undefined
  let listening = new AbortController()

  function listenForEnter(): void {
    listening.abort()
    if (isOpen || !enter) return
    const { signal } = (listening = new AbortController())
    void readLine(keyboard, AbortSignal.any([signal, stopped])).then((line) => {
      if (signal.aborted) return
      enter?.resolve(line !== undefined)
      enter = undefined
    })
  }

  function withTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = turns.then(async () => {
      isOpen = true
      listenForEnter()
      try {
        return await work()
      } finally {
        isOpen = false
        const lines = held ?? []
        held = undefined
        lines.forEach(print)
        listenForEnter()
      }
    })
    turns = result.catch(() => undefined)
    return result
  }

  function print(line: string): void {
    if (held) held.push(line)
    else void out.write(`${line}\n`)
  }

  /** Shows the held output below a prompt that is still open. */
  function interrupt(reminder: string): void {
    const text = (held?.splice(0) ?? []).map((line) => `${line}\n`).join('')
    if (text !== '') void out.write(out.tty ? `\n${text}${reminder}` : text)
  }

  async function ask(text: string, signal: AbortSignal): Promise<string | undefined> {
    const postponed = new AbortController()
    const typed = await withTurn(async () => {
      held = []
      // What was typed earlier, such as a late password, is not meant for this site.
      while ((await readLine(keyboard, AbortSignal.timeout(typedAheadMs))) !== undefined);
      if (!signal.aborted) void err.write(text)
      const timer = setInterval(
        () => (loginsWaiting > 0 ? postponed.abort() : interrupt(text.split('\n').at(-1)!)),
        patienceMs,
      )
      const line = await readLine(keyboard, AbortSignal.any([signal, postponed.signal]))
      clearInterval(timer)
      if (line === undefined) void err.write('\n')
      return line
    })
    return postponed.signal.aborted ? await ask(text, signal) : typed
  }

  return {
    canAsk,
    ask,
    print,
    withTurn(reminder, work) {
      loginsWaiting += 1
      return withTurn(async () => {
        // A program that reads the output must not wait for a password.
        if (out.tty) held = []
        using _ = setInterval(() => interrupt(reminder), loginPatienceMs)
        return await work()
      }).finally(() => (loginsWaiting -= 1))
    },
    waitForEnter() {
      enter ??= Promise.withResolvers()
      listenForEnter()
      return enter.promise
    },
  }
}

/** A terminal delivers whole lines. */
function readLine(
  keyboard: Terminal['keyboard'],
  signal: AbortSignal,
): Promise<string | undefined> {
  if (!keyboard?.tty || signal.aborted) return Promise.resolve(undefined)
  return new Promise((resolve) => {
    const finish = (line?: string): void => {
      signal.removeEventListener('abort', onEnd)
      stop()
      resolve(line)
    }
    const onEnd = (): void => finish()
    const stop = keyboard.onBytes((bytes) => finish(Buffer.from(bytes).toString().trim()), onEnd)
    signal.addEventListener('abort', onEnd)
  })
}
