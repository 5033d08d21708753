/** Like `Map.prototype.getOrInsertComputed`, which the oldest supported browsers lack. */
export function getOrAdd<K, V>(map: Map<K, V>, key: K, create: () => NoInfer<V>): V {
  const value = map.get(key) ?? create()
  map.set(key, value)
  return value
}
