// Defines the events with which a home reports its work on inputs and results.

import type { ContractId, Hash, JobId, TrancheId } from '../../base/ids.ts'
import type { Ranges } from '../../base/ranges.ts'
import type { Past } from '../../rules/jobs/inherit.ts'
import type { InputTree } from '../../rules/market/contract.ts'
import type { JobPieces, Piece } from '../../rules/market/locality/pieces.ts'
import type { InheritedInputs } from './tables.ts'

export type HomeFileEvent =
  /** The `mergeInputs` effect has merged the inputs of `tasks` with the output files of `from`. */
  | {
      readonly kind: 'inputsMerged'
      readonly job: JobId
      readonly generation: number
      readonly tasks: Ranges
      readonly inputs: InputTree
      readonly past: Past
      readonly from: InheritedInputs['from']
      readonly sources?: InheritedInputs['sources']
      readonly pieces?: JobPieces
    }
  | {
      readonly kind: 'inputsMergeFailed'
      readonly job: JobId
      readonly generation: number
      readonly tasks: Ranges
      /** Set if a retry cannot succeed, for example because there are too many files. */
      readonly permanent: boolean
      readonly detail: string
    }
  /** [SUPPLY-7] A host is about to get the offered files at these positions of `tree`. */
  | {
      readonly kind: 'filesSupplied'
      readonly request: string
      readonly source: ContractId | TrancheId
      readonly tree: Hash
      readonly positions: readonly number[]
    }
  | {
      readonly kind: 'resultTaken'
      readonly job: JobId
      readonly task: number
      readonly tranche: TrancheId
      /** The large outputs, which remain at the host [PLACE-1]. */
      readonly pieces?: readonly Piece[]
      /** [ARCHIVE-5] The size of the deleted and replaced inputs that are retained. */
      readonly displacedBytes?: number
      /** The measured rate from the host, if the results are large [PLACE-2]. */
      readonly bytesPerMs?: number
      /** [MISS-2] The results have a record of lookups, which the job has asked for. */
      readonly hasLookups?: true
    }
  | {
      readonly kind: 'resultFailed'
      readonly job: JobId
      readonly task: number
      readonly tranche: TrancheId
      /** Set if the home itself cannot store the results because its spool is full. */
      readonly here?: boolean
      readonly detail: string
    }
