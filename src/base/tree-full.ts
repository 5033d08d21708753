/**
 * The error number with which a replica refuses a write because its tree has reached its size
 * limit. Only this library's clients get it, and they report it as `QuotaExceeded` with the remedy.
 */
export const TREE_FULL = -1125

export const TREE_FULL_REMEDY =
  'the tree has reached its size limit: let tasks finish, delete data, or raise the option treeBytesMax'
