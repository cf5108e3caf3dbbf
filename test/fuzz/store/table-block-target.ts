// Fuzzes the decoder of LevelDB's blocks, which reads damaged files.

import { blockEntries } from '../../../node/store/damage/table-format.ts'
import { onlyThrows } from '../require-that.ts'
import type { Target } from '../target.ts'

/** One entry with the key `k` and the value `vvvvv`, and one restart point. */
const [head, restarts] = ['0009056b0101000000000000', '0000000001000000']
const plain = `${head}7676767676${restarts}00`
const compressed = `1930${head}7601011c${restarts}01`

export const tableBlockTarget: Target = {
  name: 'blocks of database files',
  cost: 2,
  bytes: true,
  seeds: () => [plain, compressed].map((hex) => Buffer.from(hex, 'hex').toString('latin1')),
  check(input) {
    const file = Buffer.from(input, 'latin1')
    onlyThrows(
      () => [...blockEntries(file, { offset: 0, size: file.length - 1 })],
      (error) => error instanceof RangeError,
    )
  },
}
