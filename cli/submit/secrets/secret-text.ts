// Provides the check for secrets.

export { secretIn } from '../../../node/packing/secret-text.ts'
