// Tests that a write outside a task's directory in an image is found by the host or fails.

import type { Submission } from '../../../node/scheduler/driver.ts'
import { imageEntry } from '../../../node/scheduler/processes/image-command.ts'
import { assert, suite } from '../../harness.ts'
import { run, taskDirectory, written } from '../../node/scheduler/processes/outside-rig.ts'
import { busyboxImage, usesProgram } from '../../suites/image.ts'

const t = suite('[ROOT-5] writes outside the directory of a task in an image')

for (const runtime of ['bubblewrap', 'apptainer'] as const) {
  t(
    `in an image under ${runtime}, the parents are read-only unless they are in /tmp`,
    async (ctx) => {
      if (runtime === 'apptainer') usesProgram(ctx, 'apptainer')
      const image = busyboxImage(ctx, runtime)
      for (const [seenAt, found] of [
        ['/home/ada/run', []],
        ['/tmp/p/run', ['/tmp/p/a']],
      ] as const) {
        const directory = taskDirectory(ctx)
        const submission: Submission = {
          tag: 'feedfacefeedface',
          jobName: 'image',
          tasks: [{ taskIndex: 0, directory }],
          command: [],
          environment: {},
          resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 1 },
          image,
          seenAt,
        }
        const { variables, prefix } = imageEntry(submission, {})
        const env = ['env', ...Object.entries(variables).map((pair) => pair.join('='))]
        const script = 'for path in ../a /a; do ! (echo 1 >$path) || echo written; done'
        assert.equal(run(directory, [...env, ...prefix], script), 'written\n'.repeat(found.length))
        assert.equal(await written(directory, seenAt), [...found])
      }
    },
  )
}
