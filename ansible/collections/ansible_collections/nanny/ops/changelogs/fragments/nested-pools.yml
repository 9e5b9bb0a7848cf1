---
breaking_changes:
  - fleet inventory - the group of a pool also contains the guests of its nested pools, so ``nanny_pool_prod`` contains
    those of ``prod/shop``. To leave them out, use a pattern such as ``nanny_pool_prod:!nanny_pool_prod_shop``.
