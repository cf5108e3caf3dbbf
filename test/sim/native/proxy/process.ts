// Simulates the process of an agent, which can crash and stall.

import type { VirtualTime } from '../../virtual-time.ts'

export type Process = ReturnType<typeof openProcess>

export function openProcess(time: VirtualTime) {
  let generation = 0
  let stall = { fromMs: 0, untilMs: 0 }
  let stalledMs = 0

  const pause = (milliseconds: number): void => {
    const now = time.now()
    const untilMs = Math.max(stall.untilMs, now + milliseconds)
    stalledMs += untilMs - Math.max(now, stall.untilMs)
    stall = { fromMs: now < stall.untilMs ? stall.fromMs : now, untilMs }
  }

  return {
    /** Returns a function that calls `then` in this process, unless that crashes first. */
    bind<Value = void>(then: (value: Value) => void): (value: Value) => void {
      const own = generation
      const run = (value: Value): void => {
        if (own !== generation) return
        if (time.now() < stall.untilMs) time.after(stall.untilMs - time.now(), () => run(value))
        else then(value)
      }
      return run
    },
    activeMs: (): number => time.now() - stalledMs,
    /** For how long it has shown no pulse. */
    silenceMs: (): number => (time.now() < stall.untilMs ? time.now() - stall.fromMs : 0),
    stall: pause,
    crash(downMs: number): void {
      generation++
      pause(downMs)
    },
  }
}
