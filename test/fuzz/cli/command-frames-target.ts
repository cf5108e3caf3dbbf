// Fuzzes what the command server reads from its client.

import {
  encodeFields,
  encodeFrame,
  openFrameReader,
  parseCode,
  parseRequest,
} from '../../../cli/compat/server/frames.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const request = 'slurm/sbatch /home/ada 2049 12 18 400 81 0 2 -H job.sh A=b __proto__=c A=d'

export const commandFramesTarget: Target = {
  name: "the frames of the command server's client",
  cost: 2,
  bytes: true,
  seeds: () =>
    [
      encodeFrame('q', encodeFields(request.split(' '))),
      Buffer.concat([encodeFrame('1', Buffer.from('7\n')), encodeFrame('x', encodeFields(['0']))]),
    ].map((bytes) => bytes.toString('latin1')),
  check(text) {
    const bytes = Buffer.from(text, 'latin1')
    const frames = openFrameReader()(bytes)
    const [read, half] = [openFrameReader(), bytes.length >> 1]
    const [first, second] = [read(bytes.subarray(0, half)), read(bytes.subarray(half))]
    if (!frames) return requireThat(!second, 'an oversized frame ends the stream')
    const encoded = Buffer.concat(
      [...first!, ...second!].map(({ kind, payload }) => encodeFrame(kind, payload)),
    )
    requireThat(first!.length + second!.length === frames.length, 'the division does not matter')
    requireThat(encoded.equals(bytes.subarray(0, encoded.length)), 'the frames are the input')
    for (const { payload } of frames) {
      requireThat(Number.isInteger(parseCode(payload) ?? 0), 'a code is an integer')
      const parsed = parseRequest(payload)
      if (!parsed) continue
      const { cwd, umask, args, env } = parsed
      requireThat(cwd.startsWith('/') && umask >= 0 && umask <= 0o777, 'a process can assume it')
      requireThat(
        ![...args, ...Object.entries(env).flat()].join().includes('\0'),
        'no field has NUL',
      )
      requireThat(
        Object.keys(env).every((name) => /^[^=]+$/.test(name)),
        'each variable has a name',
      )
    }
  },
}
