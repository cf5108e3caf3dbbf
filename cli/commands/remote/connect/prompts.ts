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
/** A site's prompt holds back other output and other logins only for this long. */
const patienceMs = 30_000

export function openPrompts({ keyboard, out, err }: Terminal, stopped: AbortSignal): Prompts {
  const canAsk = keyboard?.tty === true
  let turns: Promise<unknown> = Promise.resolve()
  let open: { readonly reminder: string; isShown: boolean } | undefined
  /** Output that would scroll a site's prompt away. */
  let held: string[] | undefined
  let loginsWaiting = 0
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

  function print(line: string): void {
    if (held) return void held.push(line)
    if (!open || !out.tty) return void out.write(`${line}\n`)
    void out.write(`${open.isShown ? '\r\x1b[K' : '\n'}${line}\n${open.reminder}`)
    open.isShown = true
  }

  function release(): void {
    const lines = held ?? []
    held = undefined
    lines.forEach(print)
  }

  async function ask(text: string, signal: AbortSignal): Promise<string | undefined> {
    const postponed = new AbortController()
    const typed = await withTurn(text.split('\n').at(-1)!, async () => {
      held = []
      // What was typed earlier, such as a late password, is not meant for this site.
      while ((await readLine(AbortSignal.timeout(typedAheadMs))) !== undefined);
      if (!signal.aborted) void err.write(text)
      const timer = setInterval(
        () => (loginsWaiting > 0 ? postponed.abort() : release()),
        patienceMs,
      )
      const line = await readLine(AbortSignal.any([signal, postponed.signal]))
      clearInterval(timer)
      if (line === undefined) void err.write('\n')
      open = undefined
      release()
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
      return withTurn(reminder, work).finally(() => (loginsWaiting -= 1))
    },
    waitForEnter() {
      enter ??= Promise.withResolvers()
      listenForEnter()
      return enter.promise
    },
  }
}
