// Translates what a job requests beyond cores, memory and time for a driver. Pure.

import { requiredGpuModel } from '../../../protocol/rules/jobs/gpu-model.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { requiredCpuFeatures } from '../../../protocol/rules/jobs/platform/cpu-features.ts'
import type { Resources } from '../../scheduler/driver.ts'
import { processesOf, type ProcessFields } from '../foreign-scripts/processes.ts'

/** Returns the optional resources of a job: processes, GPUs, node chunks and licenses. */
export function optionalResources(
  document: Pick<JobDocument, 'gpus' | 'licences' | 'requirements' | 'platform' | 'slots'> &
    ProcessFields,
): Partial<Resources> {
  const { gpus, chunks, licences, requirements, slots } = document
  const processes = processesOf(document)
  const gpuModel = gpus === undefined ? undefined : requiredGpuModel(requirements)
  const features = requiredCpuFeatures(document)
  return {
    ...(features.length > 0 && { features }),
    ...(slots && { slots }),
    ...(processes && { processes }),
    ...(gpuModel !== undefined && { gpuModel }),
    ...(gpus !== undefined && { gpusPerTask: gpus }),
    ...(chunks && {
      chunks: chunks.map((chunk) => ({
        nodes: chunk.nodes,
        coresPerNode: chunk.cores,
        memoryBytesPerNode: chunk.memory_mib * 2 ** 20,
        gpusPerNode: chunk.gpus,
      })),
    }),
    ...(licences && { licences }),
  }
}
