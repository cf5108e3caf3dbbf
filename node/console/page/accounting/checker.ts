// The thread that checks ledgers, for the page that shows what it says (verify-worker.ts).

import type { LogFiles } from '../../../../protocol/accounting/verify/log-files.ts'
import type { Progress, VerifyReport } from '../../../../protocol/accounting/verify/verify.ts'
import type { Judged } from './ledger-check.ts'
import type { FromPage, FromWorker } from './verify-worker.ts'

export interface Checker {
  /** How well this browser judges signatures. */
  readonly judged: Promise<Judged>
  /** One after another. */
  check(inputs: readonly LogFiles[], tell: (at: Progress) => void): Promise<VerifyReport>
  /** At once, whatever it does. */
  stop(): void
}

/** The build emits verify-worker.ts under this name, next to all other scripts. */
const file = new URL('./verify-worker.js', import.meta.url).href

interface ScriptAddresses {
  createScriptURL(_?: ''): string
}

/** The page's policy lets only this one make an address of a script, and it makes no other. */
const scripts = (
  globalThis as {
    readonly trustedTypes?: {
      createPolicy(name: string, rules: ScriptAddresses): ScriptAddresses
    }
  }
).trustedTypes?.createPolicy('gridnode', { createScriptURL: () => file })

export function openChecker(): Checker {
  const worker = new Worker(scripts?.createScriptURL('') ?? file, { type: 'module' })
  const judged = Promise.withResolvers<Judged>()
  let running: PromiseWithResolvers<VerifyReport> | undefined
  let inputs: readonly LogFiles[] = []
  let tell: (at: Progress) => void = () => {}
  const say = (message: FromPage): void => worker.postMessage(message)
  const fail = (problem: string): void => {
    running?.reject(new Error(problem))
    judged.reject(new Error(problem))
  }
  // Nobody waits for it while another word is shown.
  judged.promise.catch(() => {})

  worker.onerror = (event) => {
    event.preventDefault()
    fail(
      event.message ||
        'this browser has ended it, perhaps for want of memory; use ' + 'gridnode verify',
    )
  }
  worker.onmessage = ({ data }: MessageEvent<FromWorker>) => {
    switch (data.kind) {
      case 'judged':
        return judged.resolve(data.judged)
      case 'progress':
        return tell(data.at)
      case 'done':
        return running?.resolve(data.report)
      case 'failed':
        return running?.reject(new Error(data.problem))
      case 'read': {
        const { id, input, path, bytesMax } = data
        void inputs[input]!.read(path, bytesMax).then(
          (bytes) => say({ kind: 'read', id, bytes }),
          (error: unknown) =>
            say({
              kind: 'unread',
              id,
              problem: error instanceof Error ? error.message : String(error),
            }),
        )
      }
    }
  }
  return {
    judged: judged.promise,
    check(given, told) {
      ;[inputs, tell, running] = [given, told, Promise.withResolvers<VerifyReport>()]
      say({ kind: 'check', names: given.map(({ name }) => name) })
      return running.promise
    },
    stop() {
      worker.terminate()
      fail('it was stopped')
    },
  }
}
