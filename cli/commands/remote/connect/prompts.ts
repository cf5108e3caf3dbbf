// Shares the terminal between the hosts of `gridnode sites connect` [CONNECT-5].
//
// Invariant: one prompt reads the keyboard at a time, so a password cannot go to another cluster.

import type { Terminal } from '../../../base/terminal.ts'

export interface Prompts {
  readonly canAsk: boolean
  /** Runs `work` after the earlier prompts. `reminder` is shown below output that interrupts it. */
  withTurn<T>(reminder: string, work: () => Promise<T>): Promise<T>
  /** Returns undefined at the end of the input, or if `signal` aborts. */
  ask(text: string, signal: AbortSignal): Promise<string | undefined>
  /** Resolves with true when Enter is pressed outside a prompt, and with false if it cannot be. */
  waitForEnter(): Promise<boolean>
  print(line: string): void
}

const typedAheadMs = 200
const heldLinesMax = 100

export function openPrompts({ keyboard, out, err }: Terminal, stopped: AbortSignal): Prompts {
  const canAsk = keyboard?.tty === true
  let turns: Promise<unknown> = Promise.resolve()
  let open: { readonly reminder: string; isShown: boolean } | undefined
  /** Output that would scroll a site's prompt away. */
  let held: string[] | undefined
  let enter: PromiseWithResolvers<boolean> | undefined
  let listening = new AbortController()

  /** A terminal delivers whole lines. */
  function readLine(signal: AbortSignal): Promise<string | undefined> {
    if (!canAsk || signal.aborted) return Promise.resolve(undefined)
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

  function listenForEnter(): void {
    listening.abort()
    if (open || !enter) return
    const { signal } = (listening = new AbortController())
    void readLine(AbortSignal.any([signal, stopped])).then((line) => {
      if (signal.aborted) return
      enter?.resolve(line !== undefined)
      enter = undefined
    })
  }

  const withTurn: Prompts['withTurn'] = (reminder, work) => {
    const result = turns.then(async () => {
      open = { reminder, isShown: false }
      listenForEnter()
      try {
        return await work()
      } finally {
        open = undefined
        listenForEnter()
      }
    })
    turns = result.catch(() => undefined)
    return result
  }

  return {
    canAsk,
    withTurn,
    ask: (text, signal) =>
      withTurn(text, async () => {
        // What was typed earlier, such as a late password, is not meant for this site.
        while ((await readLine(AbortSignal.timeout(typedAheadMs))) !== undefined);
        if (!signal.aborted) void err.write(text)
        const lines: string[] = (held = [])
        const typed = await readLine(signal)
        held = undefined
        for (const line of lines) void out.write(`${line}\n`)
        return typed
      }),
    waitForEnter() {
      enter ??= Promise.withResolvers()
      listenForEnter()
      return enter.promise
    },
    print(line) {
      if (held && held.length < heldLinesMax) return void held.push(line)
      if (!open || !out.tty) return void out.write(`${line}\n`)
      void out.write(`${open.isShown ? '\r\x1b[K' : '\n'}${line}\n${open.reminder}`)
      open.isShown = true
    },
  }
}
