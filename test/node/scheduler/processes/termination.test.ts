// Tests which processes of a task are signaled first, and which wait for them.

import type { Member } from '../../../../node/scheduler/processes/task-processes.ts'
import { planTermination } from '../../../../node/scheduler/processes/termination.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('graceful termination of a task')

/** Each line is `PID PARENT PROGRAM`, parents first. A + follows a program that catches SIGTERM. */
function members(...lines: readonly string[]): Member[] {
  return lines.map((line) => {
    const [pid = '', parent = '', program = ''] = line.split(' ')
    return {
      pid: Number(pid),
      parent: Number(parent),
      program: program.replace('+', ''),
      catches: program.endsWith('+'),
    }
  })
}

const cases: readonly [
  string,
  readonly Member[],
  {
    readonly terminate: number[]
    readonly stop: number[]
    readonly leave: number[]
  },
][] = [
  [
    'nobody catches the signal: all at once',
    members('2 1 bash', '3 2 sleep'),
    { terminate: [2, 3], stop: [], leave: [] },
  ],
  [
    'a script waits for its program',
    members('2 1 bash', '3 2 model+'),
    { terminate: [3], stop: [2], leave: [] },
  ],
  [
    'a trap for the end of a script, too',
    members('2 1 bash+', '3 2 model+'),
    { terminate: [3], stop: [2], leave: [] },
  ],
  [
    'tee lives as long as what writes to it',
    members('2 1 sh', '3 2 python3.12+', '4 2 tee'),
    { terminate: [3], stop: [2], leave: [4] },
  ],
  [
    'a trap behind a command that knows no signal',
    members('2 1 sh+', '3 2 sleep'),
    { terminate: [2, 3], stop: [], leave: [] },
  ],
  [
    'a launcher and its processes',
    members('2 1 sh', '3 2 mpiexec+', '4 3 rank+', '5 3 rank+'),
    { terminate: [3, 4, 5], stop: [2], leave: [] },
  ],
  [
    'a program that waits for another',
    members('2 1 agent+', '3 2 sim', '4 1 other+'),
    { terminate: [2, 3, 4], stop: [], leave: [] },
  ],
]

for (const [name, all, expected] of cases) {
  t(name, () => assert.equal(planTermination(all), expected))
}
