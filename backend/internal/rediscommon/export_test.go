package rediscommon

const Batch = batch
